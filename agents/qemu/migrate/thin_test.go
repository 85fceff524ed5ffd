package migrate

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/qemu/verbs"
	"etcpve/agents/storage/storagetest"
	"etcpve/fixtures/await"
)

func TestALiveMigrationToAThinDeviceStaysThin(t *testing.T) {
	c := newCluster(t)
	devices := storagetest.ThinDevices{Dir: c.place(2).RunDir}
	storagetest.UseThinDevices(t, devices.Dir)
	c.addStorages("lvmthin: thin\n\tvgname vg\n\tthinpool pool\n\nlvmthin: small\n\tvgname other\n\tthinpool small\n")
	disk := c.volume("local", "raw", "one")
	source, err := c.place(1).Catalog.Path(disk)
	c.must(err)
	c.must(errors.Join(os.Truncate(source, size/8), os.Truncate(source, size)))
	want, err := os.ReadFile(source)
	c.must(err)
	c.vm("sata0: " + disk)
	c.do(1, verbs.Start)
	c.refuse("not enough space on storage 'small'", "target", "n2", "online", "1", "with-local-disks", "1", "targetstorage", "small")
	await.Poller{}.True(t, "the target has freed its volume", func() bool {
		left, err := filepath.Glob(devices.Dir + "/vm-100-*")
		return err == nil && left == nil
	})
	c.do(1, Migrate, "target", "n2", "online", "1", "with-local-disks", "1", "targetstorage", "thin")
	c.here(2, "sata0: thin:vm-100-disk-0")
	copied, err := c.place(2).Catalog.Path("thin:vm-100-disk-0")
	c.must(err)
	if got, err := os.ReadFile(copied); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the copy differs from the disk (%v)", err)
	}
	if written := devices.Written(t, "vm-100-disk-0"); written > int64(len(want))/4 {
		t.Errorf("%d bytes were written for a nearly empty disk of %d", written, len(want))
	}
}

func TestAMigrationThatDoesNotFitIsRefusedBeforeItCopies(t *testing.T) {
	dir := storagetest.Ext4(t, 8)
	c := newCluster(t)
	c.addStorages("dir: tight\n\tpath " + dir + "\n\tcontent images\n")
	disk := c.volume("local", "raw", "one")
	source, err := c.place(1).Catalog.Path(disk)
	c.must(err)
	c.must(os.WriteFile(source, bytes.Repeat([]byte{1}, 9<<20), 0o600))
	c.vm("sata0: " + disk)
	const want = "node 'n2': not enough space on storage 'tight': 9 MiB are needed"
	c.refuse(want, "target", "n2", "targetstorage", "tight")
	c.do(1, verbs.Start)
	c.refuse(want, "target", "n2", "online", "1", "with-local-disks", "1", "targetstorage", "tight")
}
