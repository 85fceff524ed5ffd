package replication

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/guests/replica"
)

// restore returns the letters on the disks of a new guest with the state that the copy had some runs ago.
func (c *cluster) restore(runsAgo int, vmid uint32) (string, error) {
	state := slices.DeleteFunc(c.record().StatesOn("n2"), func(o replica.OlderState) bool { return o.Time == 0 })[runsAgo]
	err := c.node.Restore(c.Context(), Restoration{VMID: 100, NewID: vmid, State: state.Name(), Say: c.Logf})
	made, _ := filepath.Glob(c.path(fmt.Sprintf("disks:%d/*", vmid)))
	for i, path := range made {
		made[i] = strings.TrimPrefix(path, c.disks+"/images/")
	}
	return c.letters(made...), err
}

func (c *cluster) undoLogs() int {
	all, _ := filepath.Glob(c.disks + "/replication/100/*.undo")
	return len(all)
}

func TestOlderStatesAreKeptAndRestored(t *testing.T) {
	c := newCluster(t)
	c.putGuest("n1", "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nonboot: 1\nscsi0: "+disk0+"\n")
	c.keep = 2
	c.run('a', disk0, disk1)
	c.run('b', disk0, disk1)
	c.run('c', disk0, disk1)
	c.send('x', disk0, disk1) // which is interrupted
	c.run('d', disk0)
	for ago, want := range []string{"d", "cc", "bb"} {
		if got, err := c.restore(ago, uint32(200+ago)); got != want || err != nil {
			t.Errorf("%d runs ago: got %q, %v, want %q", ago, got, err, want)
		}
	}
	const want = "meta: IDENTITY\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0,link_down=1\nscsi0: disks:201/vm-201-disk-0.raw\nscsi1: disks:201/vm-201-disk-1.raw\n"
	identity := regexp.MustCompile(`rtime=\d+,uid=[a-z2-7]{20}`)
	if got, _ := os.ReadFile(c.node.Tree.Path("nodes/n2/qemu-server/201.conf")); identity.ReplaceAllString(string(got), "IDENTITY") != want {
		t.Errorf("the restored guest has\n%s, want\n%s", got, want)
	}
	if _, err := c.restore(0, 201); err == nil || c.letters("201/vm-201-disk-0.raw") != "c" {
		t.Errorf("a restore over an existing guest: got %v", err)
	}
	c.run('e', disk0)
	c.run('f', disk0)
	if got := c.letters(disk0, disk1); got != "f-" || c.undoLogs() != 2 {
		t.Errorf("the volumes hold %q with %d undo logs, want f- with 2", got, c.undoLogs())
	}
	c.keep = 0
	if c.run('g', disk0); c.undoLogs() != 0 || len(c.record().Copies["n2"].Older) != 0 {
		t.Errorf("without keep, %d undo logs and %+v are left", c.undoLogs(), c.record())
	}
}

func TestAStateIsNotRestoredUnaskedAfterAForeignWrite(t *testing.T) {
	c := newCluster(t)
	c.keep = 2
	c.run('a', disk0)
	c.run('b', disk0)
	c.must(os.Truncate(c.path(disk0), replica.BlockSize))
	for ago := 1; ago <= 2; ago++ {
		if got, err := c.restore(ago, 200); err == nil || !strings.Contains(err.Error(), "may be damaged") || got != "" {
			t.Errorf("got %q, %v, want a refusal", got, err)
		}
		c.run('c', disk0)
	}
}

func TestOlderStatesSurviveATakeoverAndThenAge(t *testing.T) {
	c := newCluster(t)
	c.keep = 2
	c.run('a', disk0, disk1)
	c.run('b', disk0, disk1)
	c.run('c', disk0)
	c.putGuest("n2", "scsi0: "+disk0+"\n")
	c.must(c.keeper().takeOver(c.Context(), false))
	c.must(os.WriteFile(c.path(disk0), bytes.Repeat([]byte{'x'}, diskSize), 0o600)) // the guest runs
	c.must(c.keeper().settle(c.Context()))
	for ago, want := range []string{"c", "bb", "aa"} {
		if got, err := c.restore(ago, uint32(200+ago)); got != want || err != nil {
			t.Errorf("%d runs ago: got %q, %v, want %q", ago, got, err, want)
		}
	}
	c.must(os.Remove(c.record().Pinned[2].Disks["scsi0"].Undo))
	c.must(c.keeper().checkPinned(c.Context(), c.record()))
	if _, err := c.restore(2, 203); err == nil || !strings.Contains(err.Error(), "may be damaged") {
		t.Errorf("a state without its undo log: got %v, want a refusal", err)
	}
	c.change(func(r *replica.Record) { r.TrimPinned("100-0", 1) })
	if !c.keeper().hasObsoleteStates(c.record()) {
		t.Error("the agent does not notice the files of the forgotten states")
	}
	c.must(c.keeper().settle(c.Context()))
	if got, err := c.restore(0, 204); got != "c" || err != nil || c.undoLogs() != 1 || c.keeper().hasObsoleteStates(c.record()) {
		t.Errorf("got %q, %v and %d files, want the newest state and only its image", got, err, c.undoLogs())
	}
}
