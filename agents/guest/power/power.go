// Package power reads and writes the files power/VMID, which hold a guest's desired state: running,
// paused or stopped.
//
// It also decides which guests start at boot, and in which order. The agents of VMs and containers
// act on the files.
package power

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"etcpve/cfs/format"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A State is what a guest shall do.
type State string

// The states a power file may ask for. A file that is not there, or was written
// before the node was booted, asks for nothing.
const (
	Running State = "running"
	Stopped State = "stopped"
	Paused  State = "paused"
	Unsaid  State = ""
)

// StartTimeout is how long a guest may take to start, unless told.
const StartTimeout = 90 * time.Second

// Write says what a guest shall do.
func Write(tree pvefs.Tree, vmid uint32, s State) error {
	if err := tree.Save(layout.PowerPath(vmid), []byte(string(s)+"\n")); err != nil {
		return fmt.Errorf("guest %d: power: %w", vmid, err)
	}
	return nil
}

// WriteIfConfigured is Write, but does nothing for a guest without a configuration, which cannot
// have a power file.
func WriteIfConfigured(tree pvefs.Tree, vmid uint32, s State) error {
	err := Write(tree, vmid, s)
	if err == nil {
		return nil
	}
	if _, found, e := view.Of(tree).Locate(vmid); e == nil && !found && errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}

// IsOn reports whether a guest's power file asks for it to run. One that could not be started
// is tried again for as long as it does.
func IsOn(tree pvefs.Tree, vmid uint32) bool {
	text, _ := tree.ReadFile(layout.PowerPath(vmid)) // what is not there asks for nothing
	s := State(format.PowerState(string(text)))
	return s == Running || s == Paused
}

// WriteOff says that a guest has switched itself off, unless somebody has said since
// the mark was made what it is to do: a guest that was stopped and started again is
// not to be stopped for the end that was seen. Nor is one that another node holds by now:
// a migration hands the guest over, and then ends its process on this node.
func WriteOff(tree pvefs.Tree, node string, vmid uint32, mark string) error {
	held, err := holding.Read(view.Of(tree), vmid)
	if err != nil || held.IsElsewhere(node) || WrittenSince(tree, vmid, mark) {
		return err
	}
	return Write(tree, vmid, Stopped)
}

func missing(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// IsPaused reports whether a guest's power file asks for a pause.
func IsPaused(tree pvefs.Tree, vmid uint32) bool {
	content, _ := tree.ReadFile(layout.PowerPath(vmid)) // a missing file asks for none
	return format.PowerState(string(content)) == string(Paused)
}
