// Package passthrough reserves the node's PCI devices for VMs and makes them ready for QEMU: it binds
// their IOMMU groups to vfio-pci, resets them, and creates mediated devices.
//
// A file in the run directory records which VM has what, under a lock that all processes share. A
// reservation counts while its VM runs or is being started. A released device stays with vfio-pci:
// many GPU drivers do not survive getting one back, and the node should not scan a guest's disks.
package passthrough

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/layout/statefile"
)

// A Node is the PCI devices of a machine.
type Node struct {
	Sys, Proc string // where sysfs and procfs are mounted
	Dir       string // the run directory of the VMs
	Run       func(context.Context, host.Command) ([]byte, error)

	// ActiveVMs returns the VMs that run or are being started.
	ActiveVMs func() (map[uint32]VM, error)
	// ClusterInterfaces returns the network interfaces that have the node's cluster addresses.
	ClusterInterfaces func(context.Context) ([]string, error)
	// AddressedInterfaces returns those that have any address of the node.
	AddressedInterfaces func() ([]string, error)
	// VolumeGroups returns the node's LVM storages by the names of their volume groups.
	VolumeGroups func() (map[string]string, error)

	write func(name, value string) error // replaces the kernel in tests
}

// A VM is what a VM has of the node, apart from its reservations.
type VM struct {
	Args    []string // of its QEMU, if it has one
	Devices []string // the paths of the block devices that are its drives
	USB     []string // its USB devices, as VENDOR:PRODUCT or BUS-PORT
}

// A reservation is a device that one key of a VM has.
type reservation struct {
	VMID uint32 `json:"vmid"`
	Key  string `json:"key"`
	cmdline.PCIAssignment
}

// A ledger is the content of the file.
type ledger struct {
	Reservations []reservation `json:"reservations"`
}

// format is the version of the file.
const format = 1

func (n Node) file() string { return filepath.Join(n.Dir, "pci-reservations") }

// update changes the ledger under the lock of all processes. It saves it even if change fails,
// which may have removed or created a mediated device before.
func (n Node) update(ctx context.Context, change func(*ledger) error) error {
	unlock, err := host.Flock(ctx, n.file()+".lock")
	if err != nil {
		return err
	}
	defer unlock()
	l, _, err := statefile.LoadOrZero[ledger](n.file(), format)
	if err != nil {
		return err
	}
	err = change(&l)
	return errors.Join(err, statefile.Save(n.file(), format, l))
}

// Acquire reserves a device for each request and makes it ready for QEMU. It returns the devices by
// key. After a failure, the caller has to call Release.
func (n Node) Acquire(ctx context.Context, vmid uint32, requests []cmdline.PCIRequest) (devices map[string]cmdline.PCIAssignment, warnings []string, err error) {
	if err := n.update(ctx, func(l *ledger) (err error) {
		devices, err = n.reserve(ctx, l, vmid, requests)
		return err
	}); err != nil {
		return nil, nil, err
	}
	// Outside of the lock: a driver may take long to let go of its device.
	for _, r := range requests {
		if r.Mdev != "" || r.KeepDriver {
			continue
		}
		notes, err := n.bind(ctx, devices[r.Key].Functions)
		if err != nil {
			return nil, nil, &cmdline.KeyError{Key: r.Key, Err: err}
		}
		for _, note := range notes {
			warnings = append(warnings, r.Key+": "+note)
		}
	}
	return devices, warnings, nil
}

// Release removes the mediated devices and the reservations of a VM whose QEMU has ended.
func (n Node) Release(ctx context.Context, vmid uint32) error {
	l, _, err := statefile.LoadOrZero[ledger](n.file(), format)
	if err != nil {
		return err
	}
	for _, r := range l.Reservations {
		if r.VMID == vmid {
			n.awaitDriverCleanup(ctx, r.PCIAssignment)
		}
	}
	return n.update(ctx, func(l *ledger) error {
		return n.drop(l, func(r reservation) bool { return r.VMID == vmid })
	})
}

// drop ends reservations. One whose mediated device cannot be removed stays.
func (n Node) drop(l *ledger, ended func(reservation) bool) (err error) {
	l.Reservations = slices.DeleteFunc(l.Reservations, func(r reservation) bool {
		if !ended(r) {
			return false
		}
		failure := n.removeMediated(r.PCIAssignment)
		if failure != nil {
			err = errors.Join(err, &cmdline.KeyError{Key: r.Key, Err: failure})
		}
		return failure == nil
	})
	return err
}

// reserve chooses a free device for each request.
func (n Node) reserve(ctx context.Context, l *ledger, vmid uint32, requests []cmdline.PCIRequest) (map[string]cmdline.PCIAssignment, error) {
	active, err := n.ActiveVMs()
	if err != nil {
		return nil, err
	}
	if err := n.drop(l, func(r reservation) bool { return r.VMID == vmid }); err != nil {
		return nil, err
	}
	// The agent may not have seen yet that a VM has ended. What cannot be removed stays reserved.
	_ = n.drop(l, func(r reservation) bool { _, ok := active[r.VMID]; return !ok })
	c := chooser{Node: n, vmid: vmid, ledger: l, unrecorded: fromArguments(active)}
	devices := map[string]cmdline.PCIAssignment{}
	// A key with one choice goes before a mapping that offers the same device.
	byChoices := func(a, b cmdline.PCIRequest) int { return min(len(a.Choices), 2) - min(len(b.Choices), 2) }
	for _, r := range slices.SortedStableFunc(slices.Values(requests), byChoices) {
		if devices[r.Key], err = c.choose(ctx, r); err != nil {
			return nil, &cmdline.KeyError{Key: r.Key, Err: err}
		}
	}
	return devices, nil
}

// hostArgument finds the address in the argument of -device.
var hostArgument = lazyregexp.New(`^vfio-pci[^,]*,(?:.*,)?host=([0-9a-fA-F:.]+)`)

// fromArguments returns the devices on the command lines of QEMUs. Those in a VM's args, and those of
// a VM that an earlier release started, are not in the ledger.
func fromArguments(vms map[uint32]VM) (found []reservation) {
	for vmid, vm := range vms {
		for _, arg := range vm.Args {
			if m := hostArgument.FindStringSubmatch(arg); m != nil {
				address := cmdline.FullPCIAddress(m[1])
				found = append(found, reservation{VMID: vmid, PCIAssignment: cmdline.PCIAssignment{Functions: []string{address}}})
			}
		}
	}
	return found
}

// A chooser finds the devices of one VM.
type chooser struct {
	Node
	vmid       uint32
	ledger     *ledger
	unrecorded []reservation
}

// choose reserves the first device of a request that can be used, or says why each cannot.
func (c *chooser) choose(ctx context.Context, r cmdline.PCIRequest) (cmdline.PCIAssignment, error) {
	if r.ROM != "" && !isThere(r.ROM) { // QEMU would notice it only after the node has given the device away
		return cmdline.PCIAssignment{}, fmt.Errorf("romfile: %s does not exist", r.ROM)
	}
	var reasons []string
	for _, functions := range r.Choices {
		a, err := c.take(ctx, r, functions)
		if err == nil {
			return a, nil
		}
		if len(r.Choices) == 1 {
			return a, err
		}
		reasons = append(reasons, err.Error())
	}
	return cmdline.PCIAssignment{}, fmt.Errorf("no device of the mapping is free: %s", strings.Join(reasons, "; "))
}

// take reserves one device, and creates its mediated device.
func (c *chooser) take(ctx context.Context, r cmdline.PCIRequest, functions []string) (a cmdline.PCIAssignment, err error) {
	for _, f := range functions {
		if !c.exists(f) {
			return a, fmt.Errorf("this node has no PCI device %s", f)
		}
	}
	a.Functions = functions
	if r.Mdev != "" {
		if a, err = c.describeMediated(r, functions); err != nil {
			return a, err
		}
	}
	if err := c.checkFree(a); err != nil {
		return a, err
	}
	if r.Mdev == "" {
		if err := c.checkBindable(ctx, functions, r.KeepDriver); err != nil {
			return a, err
		}
	}
	before := c.ledger.Reservations
	c.ledger.Reservations = append(before, reservation{VMID: c.vmid, Key: r.Key, PCIAssignment: a})
	if r.Mdev == "" {
		return a, nil
	}
	// Saved first, so that the device is removed even if the agent is killed now.
	if err = statefile.Save(c.file(), format, *c.ledger); err == nil {
		err = c.createMediated(a, r.Mdev)
	}
	if err != nil {
		c.ledger.Reservations = before
	}
	return a, err
}

// checkFree says which VM keeps a device from being used.
func (c *chooser) checkFree(wanted cmdline.PCIAssignment) error {
	for _, held := range slices.Concat(c.ledger.Reservations, c.unrecorded) {
		if wanted.UUID != "" && held.UUID != "" { // mediated devices share their card
			continue
		}
		for _, f := range wanted.Functions {
			for _, other := range held.Functions {
				if err := c.conflict(f, other, held); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// conflict says why a function cannot be passed through while a reservation has the other one.
func (c *chooser) conflict(function, other string, held reservation) error {
	switch {
	case held.VMID == c.vmid && function == other:
		return fmt.Errorf("PCI device %s is already passed through as %s", function, held.Key)
	case held.VMID == c.vmid:
	case function == other:
		return fmt.Errorf("PCI device %s is in use by VM %d", function, held.VMID)
	case slices.Contains(c.group(function), other):
		return fmt.Errorf("PCI device %s is in one IOMMU group with %s, which is in use by VM %d", function, other, held.VMID)
	case slices.Contains(c.group(function), c.physicalFunction(other)):
		return fmt.Errorf("PCI device %s has the virtual function %s, which is in use by VM %d", function, other, held.VMID)
	}
	return nil
}

// checkBindable refuses functions without an IOMMU, and those whose group has a device that the node needs.
func (c *chooser) checkBindable(ctx context.Context, functions []string, keepDriver bool) error {
	for _, f := range functions {
		if len(c.group(f)) == 0 {
			return fmt.Errorf("PCI device %s is in no IOMMU group: enable the IOMMU (VT-d or AMD-Vi) in the firmware setup, and on Intel add intel_iommu=on to the kernel command line", f)
		}
		if keepDriver {
			continue
		}
		for _, member := range c.toBind(f) {
			switch purpose, err := c.heldBy(ctx, member); {
			case err != nil:
				return fmt.Errorf("cannot tell whether the node needs PCI device %s: %w", member, err)
			case purpose != "" && member == f:
				return fmt.Errorf("PCI device %s cannot be passed through: it holds %s", f, purpose)
			case purpose != "":
				return fmt.Errorf("PCI device %s cannot be passed through: it is in one IOMMU group with %s, which holds %s", f, member, purpose)
			}
		}
	}
	return nil
}

// heldBy says what a PCI function holds that the node or another VM needs, or returns "".
func (c *chooser) heldBy(ctx context.Context, function string) (string, error) {
	other, name, err := c.usbUser(c.vmid, function)
	if err != nil {
		return "", err
	}
	if other != 0 {
		return fmt.Sprintf("USB device %s, which is in use by VM %d", name, other), nil
	}
	return c.neededFor(ctx, function)
}
