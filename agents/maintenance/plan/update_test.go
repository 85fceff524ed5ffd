package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/layout"
)

const (
	kernel   = "linux-image-amd64"
	onlyN1   = "update: a\n\tnodes n1\n"
	refresh  = ": refresh the package index"
	upgrade  = ": upgrade the packages"
	reboot   = ": reboot the node"
	leaves   = "n1: migrate VM 101 to n2"
	returns  = "n1: migrate VM 101 to n1"
	overtime = 31 * time.Minute
)

// newUpdate has VM 101 on n1, and the same packages to upgrade on all nodes.
func newUpdate(t *testing.T, file string, packages ...string) *cluster {
	c := newCluster(t)
	c.vm(101, "n1", 4)
	c.offer(packages...)
	c.file = file
	return c
}

// Stopped guests stay where they are.
func TestNodesAreUpdatedOneAfterTheOther(t *testing.T) {
	c := newUpdate(t, "update: a\n", kernel)
	c.vm(102, "n1", 1).State = Stopped
	c.vm(201, "n2", 1)
	c.expect("n1"+refresh, "n1: migrate VM 101 to n3", "n1"+upgrade, "n1"+reboot, returns,
		"n2"+refresh, "n2: migrate VM 201 to n1", "n2"+upgrade, "n2"+reboot, "n2: migrate VM 201 to n2",
		"n3"+refresh, "n3"+upgrade, "n3"+reboot)
	c.expectIdle()

	c.join("n4")
	c.offer(kernel)
	c.expect()
	c.file = "update: b\n\tnodes n4,n3\n\treboot never\n"
	c.expect("n4"+refresh, "n4"+upgrade, "n3"+refresh, "n3"+upgrade)
	c.file = "update: a\n" // an old copy of the file
	c.expect()
}

// n3 is full. If the guest of n2 went to n1 before that has its own back, neither could return.
func TestGuestsReturnBeforeTheNextNodeIsDrained(t *testing.T) {
	c := newUpdate(t, "update: a\n\tnodes n1,n2\n", "qemu-system-x86")
	c.guests[0].Memory = 10 * gib
	c.vm(201, "n2", 5)
	c.vm(301, "n3", 16)
	c.expect("n1"+refresh, leaves, "n1"+upgrade, returns,
		"n2"+refresh, "n2: migrate VM 201 to n1", "n2"+upgrade, "n2: migrate VM 201 to n2")
	c.expectIdle()
}

func TestAnUpgradedTargetComesBeforeAnEmptyOne(t *testing.T) {
	c := newUpdate(t, "update: a\n\tnodes n3,n1,n2\n", "qemu-system-x86")
	c.vm(301, "n3", 8)
	if target := Moves(c.look("n1"))[0].Target; target != "n2" {
		t.Fatalf("before any upgrade the target is %s, want the empty n2", target)
	}
	c.records["n3"] = maintenance.Record{Updated: []string{"a"}}
	if target := Moves(c.look("n1"))[0].Target; target != "n3" {
		t.Errorf("the target is %s, want the upgraded n3", target)
	}
}

func TestANodeIsDrainedOnlyIfNeeded(t *testing.T) {
	for _, test := range []struct {
		file, packages string
		want           []string
	}{
		{onlyN1, "", []string{"n1" + upgrade}},
		{onlyN1, "vim", []string{"n1" + upgrade}},
		{onlyN1, "qemu-system-x86", []string{leaves, "n1" + upgrade, returns}},
		{onlyN1, "dbus", []string{"n1" + upgrade, leaves, "n1" + reboot, returns}},
		{onlyN1 + "\treboot never\n", kernel, []string{"n1" + upgrade}},
		{onlyN1 + "\treboot always\n", "", []string{leaves, "n1" + upgrade, "n1" + reboot, returns}},
	} {
		c := newUpdate(t, test.file, strings.Fields(test.packages)...)
		c.expect(slices.Concat([]string{"n1" + refresh}, test.want)...)
		c.expectIdle()
	}
}

func TestTheFirstFailureStopsTheUpdate(t *testing.T) {
	c := newUpdate(t, "update: a\n\tnodes n1,n3\n", kernel)
	c.failing["migrate VM 101 to n2"] = TaskState{HasEnded: true, Error: "migration aborted"}
	c.failing["upgrade the packages"] = TaskState{HasEnded: true, Error: "exit status 100"}
	c.expect("n1"+refresh, leaves)
	c.expectFailure("n1", "migrate VM 101 to n2: migration aborted")
	c.resume("n1")
	c.expect(leaves, "n1"+upgrade)
	c.expectFailure("n1", "exit status 100")
	c.file += "\tpause 1\n"
	c.expect()
	c.file = strings.TrimSuffix(c.file, "\tpause 1\n")
	c.expect("n1"+upgrade, "n1"+reboot, returns, "n3"+refresh, "n3"+upgrade, "n3"+reboot)
}

func TestAnUpgradeThatRestartsTheAgentsGoesOn(t *testing.T) {
	c := newUpdate(t, onlyN1, "etcpve")
	c.failing["upgrade the packages"] = TaskState{HasEnded: true, Error: "interrupted", Interrupted: true}
	c.expect("n1"+refresh, "n1"+upgrade, "n1"+upgrade)
	c.expectIdle()
}

func TestOnlyAnotherBootIDCountsAsAReboot(t *testing.T) {
	c := newUpdate(t, "update: a\n", kernel)
	c.nodes["n1"].neverBoots = true
	c.expect("n1"+refresh, leaves, "n1"+upgrade, "n1"+reboot)
	c.now = c.now.Add(overtime)
	c.expect()
	c.expectFailure("n1", "the node has not rebooted yet")
	c.resume("n1")
	c.expect("n1" + reboot)

	c.file = "" // no guest returns to a node that is about to go down
	c.expect()
	c.nodes["n1"].boots++
	c.expect(returns)
	c.expectIdle()
}

func TestAnUpdateWaitsForTheCluster(t *testing.T) {
	c := newUpdate(t, onlyN1, kernel)
	n1 := c.nodes["n1"]
	n1.problems, n1.rebootBlockers = []string{"Node n3 is offline"}, []string{"quorum"}
	c.guests[0].Lock = "backup"
	c.expect()
	c.expectWaiting("n1", "Node n3 is offline")
	n1.problems = nil
	c.expect("n1" + refresh)
	c.expectWaiting("n1", "quorum", "VM 101: it is locked (backup)")

	c.file += "\tpause 1\n" // during which no time runs out
	c.expect()
	c.now = c.now.Add(overtime)
	n1.problems, n1.rebootBlockers, c.guests[0].Lock = []string{"osd.1 is down"}, nil, ""
	c.expect()
	c.file = onlyN1
	c.expect(leaves, "n1"+upgrade, "n1"+reboot)
	c.expectWaiting("n1", "osd.1 is down")
	n1.problems, c.ha.IsMoving = nil, true
	c.expect(returns)
	c.expectWaiting("n1", "HA is moving guests")
}

func TestANodeWithARunningGuestDoesNotReboot(t *testing.T) {
	c := newUpdate(t, "update: a\n", kernel)
	c.ha.InUse, c.guests[0].Managed = true, true
	c.expect("n1"+refresh, "n1: enable HA's maintenance mode")
	c.now = c.now.Add(overtime)
	c.expect()
	c.expectFailure("n1", "VM 101: HA has not moved it yet")
}

func TestAnUpdateLeavesADrainOfTheOperator(t *testing.T) {
	c := newUpdate(t, onlyN1+"\ndrain: n1\n", kernel)
	c.expect(leaves, "n1"+refresh, "n1"+upgrade, "n1"+reboot)
	c.file = onlyN1
	c.expect(returns)
}

func TestContainersMoveOnlyForAReboot(t *testing.T) {
	const qemu, evacuate, disable = "qemu-system-x86", "n1: have HA move its VMs away", "n1: disable HA's maintenance mode"
	withContainer := func(file string, packages ...string) (*cluster, *Guest) {
		c := newUpdate(t, file, packages...)
		ct := c.vm(102, "n1", 1)
		ct.Kind, c.ha.InUse = layout.LXC, true
		return c, ct
	}
	c, ct := withContainer(onlyN1+"\treboot never\n", qemu, kernel)
	ct.Managed, ct.Lock = true, "backup" // it would block a drain
	c.expect("n1"+refresh, evacuate, leaves, "n1"+upgrade, disable, returns)
	c.expectIdle()

	c, _ = withContainer(onlyN1, qemu, "dbus") // only its installation shows that it needs a reboot
	c.expect("n1"+refresh, evacuate, leaves, "n1"+upgrade, "n1: enable HA's maintenance mode", "n1: migrate CT 102 to n3",
		"n1"+reboot, disable, returns, "n1: migrate CT 102 to n1")
	c.expectIdle()
}
