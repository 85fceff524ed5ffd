// Package hold does the work inside a container's namespaces: it mounts the root privately and adds
// mount points and devices, at the start and while the container runs.
//
// It defines the instructions that the agent writes for the helper program. Paths in the untrusted
// root are resolved without following symbolic links.
package hold

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/nic"
	"etcpve/agents/lxc/setup"
	"etcpve/cfs/format/guest"
)

// An Order is all that the holder of a container has to know.
type Order struct {
	Path    string // where liblxc looks for containers
	Name    string // of the container there
	Traces  string // files about it begin with this
	Root    Mount
	Mounts  []Mount
	Devices []Device
	NICs    []nic.NIC
	Init    string   // the program it begins with
	Traced  bool     // how that ends is to be known
	Debug   bool     // liblxc logs all that it does
	Owner   Owner    // the container's root, as the node knows it
	Groups  []uint32 // supplementary groups of the first process, if liblxc would ignore them
	Setup   *setup.Settings

	SetupMounts []Mount // those of Mounts that have files of Setup
	HasMounts   bool    // mount points or raw settings add files to those of the root
}

// An Owner is a user and a group of the node.
type Owner struct{ UID, GID int }

// A Mount is a directory, or a file or device with a file system, that a container has.
type Mount struct {
	Key       string
	Source    string // on the node
	Target    string // in the container
	Directory bool   // Source is a directory
	IsPath    bool   // the configuration names a path, and no volume of a storage
	NoLinks   bool   // Source must not lead through a symbolic link
	Options   []string
	Owners    []guest.IDMap // ids on the disk and on the node, if they are not the same
	KeepAttrs bool          // the root of what is mounted takes owner and mode of what it covers
	Late      bool          // at the start it is mounted after liblxc's own mounts, not before them
	ReadOnce  bool          `json:",omitzero"` // a backup reads it, so its image need not be cached

	follows bool // what the node mounts below Source later shows up in it
	locked  bool // the container cannot remove its options
}

// A Device is one of the node's that a container has.
type Device struct {
	Key   string
	Path  string // the same on the node and in the container
	Mode  uint32
	Owner Owner
}

// Endings of the files about a container.
const (
	Orders = "order" // what its holder was told
	Holder = "pid"   // of the process that holds it
	Began  = "began" // that it did, with the number of its first process
	End    = "ended" // how it did: "stop" or "reboot", and in another line how its first program failed
	Log    = "log"   // what liblxc says

	Warning = "warning" // what was wrong with its root at the start
)

// dir is the container's own directory.
func (o Order) dir() string { return filepath.Join(o.Path, o.Name) }

// File is one of the files about a container.
func (o Order) File(what string) string { return o.Traces + "." + what }

// Read reads an order.
func Read(file string) (o Order, err error) {
	content, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(content, &o)
	}
	return o, err
}

// Program is where the program is that carries orders out.
func Program() string {
	path, _ := host.Own(program)
	return path
}

const program = "pvecontainer"

// said is the program's own error, if it has said one.
func said(err error) error {
	if exit, ok := errors.AsType[*host.ExitError](err); ok && strings.TrimSpace(exit.Stderr) != "" {
		return errors.New(strings.TrimSpace(exit.Stderr))
	}
	return err
}
