package replication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/protocol"
)

func (c *cluster) changeCopy(change func(*replica.Copy)) {
	c.change(func(r *replica.Record) { own := r.Copies["n2"]; change(&own); r.Copies["n2"] = own })
}

func TestOnlyMirroredDisksAreSupersededByARecovery(t *testing.T) {
	const config = "scsi0: " + disk0 + "\nscsi1: " + disk1 + "\n"
	for _, test := range []struct {
		isInSync           bool
		omitted            []string
		moreConfig, wanted string
	}{
		{true, nil, "", "true true"},
		{false, nil, "", "false false"},
		{true, []string{"scsi1 (" + disk1 + "): its changes are not mirrored"}, "", "true false"},
		{true, nil, "\n[one]\n" + config, "false false"},
	} {
		c := newCluster(t)
		c.run('a', disk0, disk1)
		c.changeCopy(func(own *replica.Copy) { own.InSync, own.Omitted = test.isInSync, test.omitted })
		c.putGuest("n2", config+test.moreConfig)
		c.must(c.keeper().recoverGuest(t.Context()))
		old := c.record().Copies["n1"].Disks
		if got := fmt.Sprint(old["scsi0"].Superseded, old["scsi1"].Superseded); got != test.wanted {
			t.Errorf("%+v: superseded: %s", test, got)
		}
	}
}

func TestOnlyARecoveryThatMayHaveLostDataIsNotified(t *testing.T) {
	for isInSync, want := range map[bool]int{true: 0, false: 1} {
		c, got := newCluster(t), 0
		c.node.Notify = func(context.Context, notification.Event) error { got++; return nil }
		c.run('a', disk0)
		c.changeCopy(func(own *replica.Copy) { own.InSync = isInSync })
		c.putGuest("n2", "scsi0: "+disk0+"\n")
		if c.must(c.keeper().recoverGuest(t.Context())); got != want {
			t.Errorf("in sync %t: got %d notifications, want %d", isInSync, got, want)
		}
	}
}

func TestASupersededVolumeBecomesTheNextCopy(t *testing.T) {
	c := newCluster(t)
	c.run('a', disk0, disk1)
	c.changeCopy(func(own *replica.Copy) {
		own.Diverged, own.Disks["scsi0"] = true, replica.Disk{Volume: disk0, Superseded: true}
	})
	c.run('b', disk0, disk1)
	c.expectKept("a")
	if files, _ := os.ReadDir(filepath.Dir(c.path(disk0))); len(files) != 3 || c.letters(disk0, disk1) != "bb" {
		t.Errorf("the storage has %v, and the copy holds %q; want bb and the old scsi1", files, c.letters(disk0, disk1))
	}
}

func (c *cluster) limitStorage(bytes int) {
	if err := syscall.Mount("tmpfs", c.disks, "tmpfs", 0, fmt.Sprint("size=", bytes)); err != nil {
		c.Skipf("a small storage needs root: %v", err)
	}
	c.Cleanup(func() { c.must(syscall.Unmount(c.disks, syscall.MNT_DETACH)) })
}

func TestAFailbackDoesNotFillTheStorage(t *testing.T) {
	c := newCluster(t)
	c.limitStorage(diskSize * 7 / 4)
	c.run('a', disk0)
	c.changeCopy(func(own *replica.Copy) { own.Diverged = true })
	for range 2 {
		_, err := c.session().prepare(t.Context(), []protocol.Offer{{Key: "scsi0", Volume: disk0, Storage: "disks", File: filepath.Base(disk0), Format: "raw", Size: diskSize}}, false)
		if c.expectKept("a"); !strings.Contains(fmt.Sprint(err), "beside '"+c.record().Kept["n2"][0]) || c.letters(disk0) != "-" {
			t.Fatalf("got %v and the copy %q, want no copy and the kept volume named", err, c.letters(disk0))
		}
	}
	c.must(os.Remove(c.path(c.record().Kept["n2"][0])))
	c.run('b', disk0)
}

func TestANewCopyThatFillsTheStorageIsDeleted(t *testing.T) {
	c := newCluster(t)
	c.limitStorage(diskSize / 2)
	s := c.session()
	_, err := s.prepare(t.Context(), []protocol.Offer{{Key: "scsi0", Volume: disk0, Storage: "disks", File: filepath.Base(disk0), Format: "raw", Size: diskSize}}, false)
	c.must(err)
	near, far := net.Pipe()
	s.conn = tunnel.Over(near, "n1")
	var sending sync.WaitGroup
	sending.Go(func() { // the receiver reports a failure
		stream := tunnel.Over(far, "n2").Stream(t.Context(), 0)
		changes := blocks.NewEncoder(stream)
		_, _ = changes.WriteAt(bytes.Repeat([]byte{'a'}, diskSize), 0)
		_, _ = changes.Flush(), stream.Close()
	})
	err = s.receive(t.Context(), s.slots["scsi0"])
	near.Close()
	if sending.Wait(); !errors.Is(err, syscall.ENOSPC) || c.letters(disk0) != "-" {
		t.Errorf("got %v and the copy %q, want a full storage and no copy", err, c.letters(disk0))
	}
}
