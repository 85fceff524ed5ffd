package node

import (
	"os"
	"path/filepath"

	"etcpve/agents/qemu/machine/cmdline"
)

// PrivateFile returns the path for a socket or file that a VM's confined QEMU has to reach. It
// creates the directory for VMs that are stopped, or were started by an earlier release.
func (p Node) PrivateFile(vmid uint32, name string) (string, error) {
	path := cmdline.PrivateFile(p.RunDir, vmid, name)
	return path, os.MkdirAll(filepath.Dir(path), 0o700)
}
