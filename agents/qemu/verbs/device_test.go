package verbs

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/plugins/storage/lvm"
)

// loops stands in for LVM without a device mapper. A volume is the loop device that a link of its
// name leads to, which the test has made.
type loops struct {
	storage.Plugin // nil: a restore needs no more
	dir            string
}

const loopSize = 36 << 20

func (loops) Parse(name string) (storage.Volume, error) { return lvm.LVM{}.Parse(name) }

func (loops) Activate(context.Context, *storage.Config) error { return nil }

func (loops) List(context.Context, *storage.Config, storage.Query) ([]storage.Info, error) {
	return nil, nil
}

func (loops) Size(context.Context, *storage.Config, storage.Volume) (int64, error) {
	return loopSize, nil
}

func (l loops) Path(_ *storage.Config, v storage.Volume, _ string) (string, error) {
	return os.Readlink(filepath.Join(l.dir, v.Name))
}

func (loops) Alloc(_ context.Context, _ *storage.Config, r storage.Request) (string, error) {
	name := fmt.Sprintf("vm-%d-disk-0", r.VMID)
	return name, r.Choose(name)
}

// TestLiveRestoreOntoABlockDevice that is larger than the disk and full of somebody's old data.
func TestLiveRestoreOntoABlockDevice(t *testing.T) {
	if err := exec.Command("losetup", "--find").Run(); err != nil || os.Getuid() != 0 {
		t.Skip("needs loop devices: ", err)
	}
	n := newNode(t)
	n.vault()
	r := race{n, "device"}
	n.must(os.WriteFile(filepath.Join(n.images, r.image), bytes.Repeat([]byte{0xff}, loopSize), 0o600))
	device, _ := r.sh(`printf '\nlvm: devices\n\tvgname none\n\tcontent images\n' >>` + n.Tree.Dir() + `/storage.cfg; losetup --find --show "$0"`)
	defer r.sh("losetup --detach " + device) // which takes effect when QEMU has ended
	n.must(os.Symlink(device, n.RunDir+"/vm-101-disk-0"))

	n.do(Create, 100, blank("scsi0", "local:0.03125")...)
	content := append(datastoretest.Random(6, 24<<20), make([]byte, loopSize-24<<20)...)
	n.must(os.WriteFile(filepath.Join(n.images, "a/images/100/vm-100-disk-0.raw"), content[:32<<20], 0o600))
	n.do(backup.Task, 100, "vmid", "100", "storage", "vault")
	write := func(mib int) {
		copy(content[mib<<20:], bytes.Repeat([]byte{0x5a}, 4096))
		n.must(n.Command(n.Context(), 101, "human-monitor-command", map[string]any{"command-line": fmt.Sprintf(`qemu-io -d scsi0 "write -f -P 0x5a %dM 4k"`, mib)}, nil))
	}
	n.drop(Restore, 101, "archive", n.snapshots()[0], "storage", "devices", "live-restore", "1", "bwlimit", "64")
	var jobs []struct{ Device string }
	ended := func() bool { return strings.Contains(n.claimed(Restore), "\nstatus: ") }
	n.until("the mirror", func() bool {
		if time.Sleep(50 * time.Millisecond); ended() {
			t.Fatal(n.logged(Restore))
		}
		return n.Command(n.Context(), 101, "query-block-jobs", nil, &jobs) == nil && len(jobs) > 0
	})
	write(20)
	n.must(n.Command(n.Context(), 101, "block-job-set-speed", map[string]any{"device": jobs[0].Device, "speed": 0}, nil))
	n.until("the end", ended)
	n.has(101, "scsi0: devices:vm-101-disk-0", "!lock:")
	n.status(101, "running")
	write(30)
	if got, err := os.ReadFile(filepath.Join(n.images, r.image)); err != nil || !bytes.Equal(got, content) {
		t.Errorf("%v, or the device has not the disk with the guest's writes:\n%s", err, n.logged(Restore))
	}
}
