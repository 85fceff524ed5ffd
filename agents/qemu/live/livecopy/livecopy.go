// Package livecopy drives a live migration between two QEMU processes: first the disks, then memory
// and device state.
//
// Each QEMU uses local sockets only, which the caller connects. The source mirrors its disks to the
// target's NBD server until the guest is paused. Export names are those of Proxmox VE.
package livecopy

import (
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
)

// An End is one of both QEMUs.
type End struct {
	node.Node
	VMID uint32
	Log  *task.Log

	Channels int // connections for the memory, on which both ends have agreed; 0 is one
}

// A Channel is what one socket is for.
type Channel string

// The channels between both.
const (
	Memory Channel = "incoming"     // the state, as QEMU sends it
	Disks  Channel = "incoming-nbd" // conversations with the new one's server of disks
)

// Socket is where the new QEMU listens.
func (e End) Socket(c Channel) string { return cmdline.RunFile(e.RunDir, e.VMID, string(c)) }

// Export names a drive on the server of disks.
func Export(key string) string { return "drive-" + key }

// A progress is how far QEMU is with the state.
type progress struct {
	Status    string
	Error     string `json:"error-desc"`
	Downtime  int64  // milliseconds, once it has completed
	TotalTime int64  `json:"total-time"` // milliseconds
	RAM       struct {
		Transferred int64
		Remaining   int64
		Total       int64
		Rounds      int `json:"dirty-sync-count"`
	} `json:"ram"`
}
