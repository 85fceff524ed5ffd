package guestkit

import (
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/kit/guests/replica"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// IsHibernated reports whether the next start of a VM resumes its saved memory.
func IsHibernated(c *guest.Config) bool {
	return c.Main.Get("lock") == LockSuspended && c.Main.Has("vmstate")
}

// CheckSavedMemory refuses the start of a VM that has saved memory without the lock of a hibernation.
// Only that lock shows that the disks still fit the memory, and a boot would make the memory useless.
func CheckSavedMemory(c *guest.Config) error {
	if !c.Main.Has("vmstate") || c.NextStart().Get("lock") == LockSuspended {
		return nil
	}
	return fmt.Errorf("VM %d has saved memory (vmstate) without the lock 'suspended', so it may have run since: 'qm set %[1]d --delete vmstate' discards the memory; "+
		"only if it has not run, 'qm set %[1]d --lock suspended' and 'qm start %[1]d' resume it", c.VMID)
}

// DescribeStandby says that a guest is the standby of one in another cluster, and what ends that. It returns "" for other guests.
func DescribeStandby(v *view.View, kind layout.Kind, vmid uint32) (string, error) {
	r, err := replica.Read(v, vmid)
	if err != nil {
		return "", err
	}
	if !r.IsStandby() {
		return "", nil
	}
	return fmt.Sprintf("%s %d is a standby copy of a guest in another cluster: 'pvesr failover %[2]d' makes it the live guest", Noun(kind), vmid), nil
}

// DescribeHibernation says that a VM is hibernated, and names both ways to end that.
func DescribeHibernation(vmid uint32) string {
	return fmt.Sprintf("VM %d is hibernated: 'qm start %[1]d' resumes it, and 'qm set %[1]d --delete vmstate' discards its saved memory; "+
		"if a setting keeps it from resuming, correct that with 'qm set %[1]d --skiplock 1'", vmid)
}

// WhyLockLasts explains a lock that is meant to outlast its task, and names the commands that end it.
// It returns "" for any other lock.
func WhyLockLasts(v *view.View, c *guest.Config) (string, error) {
	switch {
	case IsHibernated(c):
		return DescribeHibernation(c.VMID), nil
	case c.Main.Get("lock") == LockMounted:
		return fmt.Sprintf("the volumes of CT %d are mounted on its node: 'pct unmount %[1]d' unmounts them and removes the lock", c.VMID), nil
	}
	return DescribeStandby(v, c.Kind, c.VMID)
}

// unlockCaveats say what an operation may have left unfinished, by its lock.
var unlockCaveats = map[string]string{
	LockCreate:     "the guest's disks may be incomplete, so restore it again or destroy it",
	LockMigrate:    "if the guest was migrated to another cluster, first make sure that it does not run there",
	LockRollback:   "before you start the guest, repeat an interrupted rollback, or check the firewall of a restored guest",
	LockSuspending: "the hibernation has not finished, so its saved memory may be incomplete",
	"destroyed":    "then destroy the guest again",
	"import":       "the guest's disks may be incomplete, so import it again",
}

// UnlockCaveat returns what has to follow the advice to remove a stale lock: a clause after a semicolon, or "".
func UnlockCaveat(c *guest.Config) string {
	if caveat := unlockCaveats[c.Main.Get("lock")]; caveat != "" {
		return "; " + caveat
	}
	for _, name := range slices.Sorted(maps.Keys(c.Snapshots)) {
		if c.Snapshots[name].Has("snapstate") {
			return fmt.Sprintf("; then delete the incomplete snapshot with '%s delsnapshot %d %s --force'", Tool(c.Kind), c.VMID, name)
		}
	}
	return ""
}
