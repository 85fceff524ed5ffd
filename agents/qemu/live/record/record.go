// Package record stores the node's record of a VM that it started. Records are in the run directory
// and last until the node reboots.
//
// The agent writes them, and so do tasks that change a running VM while they hold the guest's lock.
package record

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/statefile"
)

// Ext is the ending of the files that remember a VM.
const Ext = ".json"

// format is the number of the format of records.
const format = 1

// A Record is what is remembered of a VM that was started, in the run
// directory and so until the node is booted.
type Record struct {
	Process  host.Process   `json:"process"`
	Config   cmdline.Config `json:"config"`             // in effect: as started, and what was plugged since
	Accel    string         `json:"accel"`              // kvm, or tcg and why
	Begun    bool           `json:"begun"`              // the guest was let run or left paused on purpose
	Hooked   bool           `json:"hooked,omitempty"`   // its hookscript knows that it started
	Balloon  int            `json:"balloon,omitempty"`  // MiB asked for last
	Stopping time.Time      `json:"stopping,omitzero"`  // when the guest was asked to switch off
	Pressed  time.Time      `json:"pressed,omitzero"`   // when it was asked last
	Crash    string         `json:"crash,omitempty"`    // why QEMU is gone
	Mark     string         `json:"mark,omitempty"`     // of the files when the crash was seen
	Halted   string         `json:"halted,omitempty"`   // the files' mark when an I/O error was seen, or retried last
	Spent    string         `json:"spent,omitempty"`    // volume of the state it was resumed from, to be removed
	Moving   []string       `json:"moving,omitempty"`   // keys of disks whose volume a task exchanges
	Warnings []string       `json:"warnings,omitempty"` // what this QEMU could not do as configured

	// ProxmoxMachine is the machine type of a guest that has not booted since Proxmox VE ran it. Its
	// hardware follows that type, and so must all that is plugged in, and every later state.
	ProxmoxMachine string `json:"proxmoxMachine,omitempty"`

	Confinement string `json:"confinement,omitempty"` // what restricts QEMU, or why nothing does

	Conntrack bool `json:"conntrack,omitempty"` // a live migration takes its tracked connections along
	Trim      bool `json:"trim,omitempty"`      // a live migration has copied its disks, which the guest is to trim once it runs

	SwitchedOff bool `json:"switchedOff,omitempty"` // the guest is off, and its QEMU stays for a backup

	Blocked map[string]Block `json:"blocked,omitempty"` // the NICs without a bridge that reach nothing, by key
}

// A Block is how a NIC is kept from reaching anything.
type Block string

// The blocks. QEMU takes restrict=on only when it creates a NIC, so one that exists has its link taken down.
const (
	Open       Block = ""
	Restricted Block = "restricted"
	LinkDown   Block = "link down"
)

// SetBlock notes how a NIC is blocked.
func (r *Record) SetBlock(key string, b Block) {
	if b == Open {
		delete(r.Blocked, key)
		return
	}
	if r.Blocked == nil {
		r.Blocked = map[string]Block{}
	}
	r.Blocked[key] = b
}

// IsStartable reports whether the guest is off, and a reset would boot it in the QEMU that stays for a backup.
// Then the VM counts as stopped. With "reboot: 0" or encrypted memory, a reset switches it off again.
func (r Record) IsStartable() bool {
	return r.SwitchedOff && r.Config.Bool("reboot", true) && r.Config["amd-sev"] == "" && r.Config["intel-tdx"] == ""
}

// A Dir is the run directory of a node's VMs.
type Dir string

// File is where a VM is remembered.
func (d Dir) File(vmid uint32) string {
	return fmt.Sprintf("%s/%d%s", string(d), vmid, Ext)
}

// Load returns the record of a VM; ok is false if it has none. A damaged record is logged and counts as
// none. If the VM runs nevertheless, the error is guestkit.ErrUnrecorded, and the record has only its process.
func (d Dir) Load(vmid uint32) (r Record, ok bool, err error) {
	if r, ok, err = d.read(vmid); ok || err != nil {
		return r, ok, err
	}
	p, runs := d.FromPIDFile(vmid)
	if !runs {
		return r, false, nil
	}
	if r, ok, err = d.read(vmid); ok || err != nil { // it has been started since
		return r, ok, err
	}
	return Record{Process: p}, false, fmt.Errorf("vm %d: %w", vmid, guestkit.Unrecorded(p.PID))
}

func (d Dir) read(vmid uint32) (r Record, ok bool, err error) {
	err = statefile.Load(d.File(vmid), format, &r)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, statefile.ErrDamaged) {
		return Record{}, false, nil
	}
	if err != nil {
		return r, false, fmt.Errorf("vm %d: record: %w", vmid, err)
	}
	return r, true, nil
}

// FromPIDFile finds the QEMU that wrote a VM's pid file, with or without a record.
func (d Dir) FromPIDFile(vmid uint32) (host.Process, bool) {
	file := cmdline.RunFile(string(d), vmid, "pid")
	return host.Proc.Behind(file, file)
}

// Process returns the QEMU of a VM, and whether it runs. Without a record, the pid file decides.
func (d Dir) Process(vmid uint32) (p host.Process, runs bool, err error) {
	r, known, err := d.read(vmid)
	if !known {
		p, runs = d.FromPIDFile(vmid)
		return p, runs, err
	}
	return r.Process, r.Process.PID != 0 && host.Proc.Alive(r.Process), nil
}

// IsStartable is that of a VM's record.
func (d Dir) IsStartable(vmid uint32) bool {
	r, _, _ := d.read(vmid) // the VM's agent reports a record that cannot be read
	return r.IsStartable()
}

// Settings returns the settings that are in effect for a VM, or nil unless it is known to run with them.
func (d Dir) Settings(vmid uint32) map[string]string {
	if r, known, _ := d.read(vmid); known && host.Proc.Alive(r.Process) { // the VM's agent reports a record that cannot be read
		return r.Config
	}
	return nil
}

// VMIDs are the VMs that have a record or a pid file.
func (d Dir) VMIDs() ([]uint32, error) { return guestkit.Filed(string(d), Ext, ".pid") }

// Save replaces the record of a VM.
func (d Dir) Save(vmid uint32, r Record) error {
	if err := statefile.Save(d.File(vmid), format, r); err != nil {
		return fmt.Errorf("vm %d: record: %w", vmid, err)
	}
	return nil
}

// Update changes the record of a VM.
func (d Dir) Update(vmid uint32, change func(*Record)) error {
	r, err := d.Must(vmid)
	if err != nil {
		return err
	}
	change(&r)
	return d.Save(vmid, r)
}

// Must returns the record of a VM that has to have one.
func (d Dir) Must(vmid uint32) (Record, error) {
	r, ok, err := d.Load(vmid)
	if err == nil && !ok {
		err = fmt.Errorf("vm %d: there is no record of how the VM was started; restart the VM", vmid)
	}
	return r, err
}

// ForgetStopping removes the note that the guest was asked to switch off.
func (r *Record) ForgetStopping() { r.Stopping, r.Pressed = time.Time{}, time.Time{} }

// CheckStorages returns an error if a volume that a VM has open is on a file system that hangs.
func (d Dir) CheckStorages(ctx context.Context, c storage.Catalog, vmid uint32) error {
	r, _, _ := d.read(vmid) // without a record no volume is known
	for _, v := range r.Config.Volumes() {
		if err := c.CheckResponds(ctx, v.Volume); errors.Is(err, storage.ErrOffline) {
			return fmt.Errorf("%s: %w", v.Key, err)
		}
	}
	return nil
}
