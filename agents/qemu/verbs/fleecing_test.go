package verbs

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/backup"
	"etcpve/agents/storage/storagetest"
	"etcpve/fixtures/long"
)

// beginFleecedBackup returns when a slow backup of VM 100 has its moment.
func (n *thinScene) beginFleecedBackup(storage string) {
	n.drop(backup.Task, 100, "vmid", "100", "storage", "local", "bwlimit", "1", "fleecing", "enabled=1,storage="+storage)
	n.until("the copy", func() bool {
		var jobs []struct{ Device string }
		return n.Command(n.Context(), 100, "query-block-jobs", nil, &jobs) == nil && len(jobs) == 2
	})
}

func (n *thinScene) awaitBackupEnd() {
	n.until("the end", func() bool { return strings.Contains(n.claimed(backup.Task), "\nstatus: ") })
}

// checkFleecing backs VM 100 up while it overwrites data, and restores that.
func (n *thinScene) checkFleecing(storage string) {
	n.startVM("format=raw")
	before := slices.Clone(n.content)
	n.beginFleecedBackup(storage)
	n.guestWrites(3, 40<<20, 2<<20)
	if got := n.allocated("vm-100-fleece-0"); got < 2<<20 || got > 4<<20 {
		n.Errorf("the fleecing volume has received %d KiB, want about the 2 MiB that were overwritten", got>>10)
	}
	n.must(n.Command(n.Context(), 100, "block-job-set-speed", map[string]any{"device": "backup-o-scsi0", "speed": 0}, nil))
	n.awaitBackupEnd()
	if log := n.logged(backup.Task); strings.Contains(log, "WARN") || len(n.archives()) != 1 {
		n.Fatalf("got the archives %q, want one without a warning:\n%s", n.archives(), log)
	}
	n.volumes(storage, 0)
	n.do(Restore, 101, "archive", "local:backup/"+n.archives()[0], "storage", "local")
	if got, err := os.ReadFile(n.images + "/a/images/101/vm-101-disk-0.raw"); err != nil || !bytes.Equal(got, before) {
		n.Errorf("the backup differs from the disk at its beginning (%v)", err)
	}
}

func TestFleecingOnRealRBD(t *testing.T) {
	long.Test(t, "storage-ceph")
	cluster := storagetest.StartCeph(t)
	n := &thinScene{scene: newNode(t), allocated: func(name string) int64 {
		return storagetest.Bytes(t, "rbd du --format json vm/%s | jq '.images[0].used_size'", name)
	}}
	storagetest.Sh(t, "cp '%s/ceph.conf' '%s'; mkdir -p '%[2]s/priv/lock'", cluster.Dir(), n.Tree.Dir())
	n.addStorage("rbd: ceph\n\tpool vm\n\tcontent images\n")
	n.checkFleecing("ceph")

	n.do(Create, 102, blank("scsi0", "ceph:0.01")...)
	storagetest.Sh(t, "rbd create -s 4M --thick-provision vm/filler; ceph osd pool set-quota vm max_bytes 1")
	storagetest.AwaitCeph(t, "ceph osd pool ls detail | grep \"'vm'.*,full\"")
	log := n.do(backup.Task, 100, "vmid", "100", "storage", "local", "fleecing", "enabled=1,storage=ceph")
	if !strings.Contains(log, "instead of storage 'ceph'") {
		t.Errorf("a backup does not say that it avoids the full pool:\n%s", log)
	}

	config, _, err := n.Catalog.Find("ceph")
	n.must(err)
	if status, err := n.Catalog.Status(t.Context(), config); err != nil || status.Available != 0 || status.Total == 0 {
		t.Errorf("a pool above its quota has the status %+v (%v), want no available space", status, err)
	}
	n.refuse("start failed: vm 102: the Ceph pool 'vm' is full; delete volumes, add OSDs or raise its quota", Start, 102)
	n.do(Destroy, 102)
	n.volumes("ceph", 0)
}

func TestFleecingUsesVolumesOfAStorageWithoutADirectory(t *testing.T) {
	n := newThinScene(t)
	n.checkFleecing("thin")
	n.must(os.WriteFile(n.RunDir+"/vm-100-fleece-0.data", nil, 0o600)) // keeps the storage from creating the volume
	log := n.do(backup.Task, 100, "vmid", "100", "storage", "local", "fleecing", "enabled=1,storage=thin")
	if !strings.Contains(log, "instead of storage 'thin'") {
		t.Errorf("a backup without a fleecing volume does not say that it uses a file:\n%s", log)
	}
}

func TestTheRepairOfABackupFreesItsFleecingVolumes(t *testing.T) {
	n := newThinScene(t)
	n.startVM("format=raw")
	n.end()
	kill := n.spawn()
	n.beginFleecedBackup("thin")
	n.volumes("thin", 0, "vm-100-fleece-0")
	kill()
	n.begin()
	n.awaitBackupEnd()
	n.volumes("thin", 0)
	n.has(100, "!lock:")
}
