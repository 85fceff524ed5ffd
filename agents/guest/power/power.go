// Package power reads and writes the files power/VMID, which hold a guest's desired state: running,
// paused or stopped.
//
// It also decides which guests start at boot, and in which order. The agents of VMs and containers
// act on the files.
package power

import (
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"etcpve/agents/kit/wait"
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

// Path returns the place of a guest's power file.
func Path(vmid uint32) string {
	return layout.PowerPath(vmid)
}

// Write says what a guest shall do.
func Write(tree pvefs.Tree, vmid uint32, s State) error {
	if err := tree.Save(Path(vmid), []byte(string(s)+"\n")); err != nil {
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
	text, _ := tree.ReadFile(Path(vmid)) // what is not there asks for nothing
	s := State(format.PowerState(string(text)))
	return s == Running || s == Paused
}

// Begin is Write, and returns when that was. The file system counts whole seconds,
// and a guest that crashed is started again only by a power file that was written
// since: so no two writes share a second.
func Begin(ctx context.Context, tree pvefs.Tree, vmid uint32, write func() error) (since time.Time, err error) {
	if info, err := tree.Stat(Path(vmid)); err == nil {
		nextSecond := time.Until(info.ModTime().Truncate(time.Second).Add(time.Second))
		if err := wait.Sleep(ctx, min(nextSecond, time.Second)); err != nil { // the clock may have been set back
			return since, err
		}
	}
	since = time.Now().Truncate(time.Millisecond) // as the status counts
	return since, write()
}

// Mark tells one write of a guest's two files from the next; text is that of its
// configuration. The power file's part comes behind the slash.
func Mark(tree pvefs.Tree, g layout.Guest, text []byte) string {
	return fmt.Sprintf("%x %d/%d", sha1.Sum(text), written(tree, g.Path()), written(tree, Path(g.VMID)))
}

// PowerMark returns the part of a Mark that changes only with the power file.
func PowerMark(mark string) string { return mark[strings.LastIndex(mark, "/")+1:] }

func written(tree pvefs.Tree, path string) int64 {
	var when time.Time
	if info, err := tree.Stat(path); err == nil {
		when = info.ModTime()
	}
	return when.UnixNano()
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

// WrittenSince reports whether a guest's power file was written after a mark was made.
func WrittenSince(tree pvefs.Tree, vmid uint32, mark string) bool {
	return strconv.FormatInt(written(tree, Path(vmid)), 10) != PowerMark(mark)
}

func missing(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// IsPaused reports whether a guest's power file asks for a pause.
func IsPaused(tree pvefs.Tree, vmid uint32) bool {
	content, _ := tree.ReadFile(Path(vmid)) // a missing file asks for none
	return format.PowerState(string(content)) == string(Paused)
}
