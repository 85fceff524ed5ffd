package selftest

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
)

// The scratch disk has random data, and a boot sector that copies its first sectors to its middle.
const (
	diskSize   = 8 << 20
	sectorSize = 512
	copiedSize = 32 << 10
	copyOffset = diskSize / 2
)

// Images of the scratch disk, before and after the VM has booted.
const (
	freshImage  = "fresh.raw"
	bootedImage = "booted.raw"
)

// bootSector returns the program of the scratch VM. The BIOS loads it to 0x7c00, with the drive's number in DL.
func bootSector() []byte {
	sector := make([]byte, sectorSize)
	copy(sector, []byte{
		0x31, 0xc0, // xor ax, ax
		0x8e, 0xd8, // mov ds, ax
		0xbe, 0x20, 0x7c, // mov si, 0x7c20
		0xb4, 0x42, // mov ah, 0x42: read
		0xcd, 0x13, // int 0x13
		0xbe, 0x30, 0x7c, // mov si, 0x7c30
		0xb8, 0x00, 0x43, // mov ax, 0x4300: write
		0xcd, 0x13, // int 0x13
		0xf4,       // hlt
		0xeb, 0xfd, // jmp to the hlt
	})
	for at, offset := range map[int]uint64{0x20: 0, 0x30: copyOffset} { // the disk address packets, with a buffer at 0x1000:0
		copy(sector[at:], []byte{16, 0, copiedSize / sectorSize, 0, 0, 0, 0, 0x10})
		binary.LittleEndian.PutUint64(sector[at+8:], offset/sectorSize)
	}
	copy(sector[sectorSize-2:], []byte{0x55, 0xaa})
	return sector
}

func (t *test) writeImages() error {
	disk := make([]byte, diskSize)
	crand.Read(disk)
	copy(disk, bootSector())
	err := os.WriteFile(filepath.Join(t.dir, freshImage), disk, 0o600)
	copy(disk[copyOffset:], disk[:copiedSize])
	return errors.Join(err, os.WriteFile(filepath.Join(t.dir, bootedImage), disk, 0o600))
}

// cpuModel is enough for the boot sector, and needs no flag that a host may lack, as a nested one does.
const cpuModel = "qemu32"

// A vm is a scratch VM.
type vm struct {
	*test
	id   string
	node string // on which it is; "" while it does not exist
}

// scratchID returns a random VMID far above the usual ones. Where the option next-id is enforced, it returns the
// highest allowed one that no guest has, not even in the trash, which the test empties for its VMID.
func (t *test) scratchID() string {
	v := view.Of(t.Catalog.Tree)
	rules, _ := v.NextID() // without them, the creation says what is wrong
	for vmid := rules.Upper - 1; rules.Enforce && vmid >= rules.Lower; vmid-- {
		_, exists, e1 := v.Locate(vmid)
		isDeleted, e2 := v.Exists(trash.DirOf(vmid))
		if errors.Join(e1, e2) != nil {
			break
		}
		if !exists && !isDeleted && rules.Check(vmid) == nil {
			return fmt.Sprint(vmid)
		}
	}
	return fmt.Sprint(999_000_000 + rand.IntN(1_000_000))
}

// withVM lets a check create a VM, and removes that afterwards, also after an interrupt.
func (t *test) withVM(ctx context.Context, check func(*vm) error) error {
	v := &vm{test: t, id: t.scratchID()}
	err := check(v)
	if failure := v.remove(context.WithoutCancel(ctx)); failure != nil {
		err = errors.Join(err, fmt.Errorf("remove the scratch VM %s yourself: %w", v.id, failure))
	}
	return err
}

func (v *vm) path() string { return "/nodes/" + v.node + "/qemu/" + v.id }

// create fails if the VMID is taken, and the VM that has it is then left alone.
func (v *vm) create(ctx context.Context, options ...string) error {
	options = append(options, "--cpu", cpuModel)
	if !v.hasKVM {
		options = append(options, "--kvm", "0")
	}
	return v.claim(v.do(ctx, append([]string{"qm", "create", v.id, "--name", "selftest", "--memory", "64", "--vga", "none", "--tablet", "0",
		"--description", "A scratch VM of pvenode selftest. Destroy it if no self-test runs."}, options...)...))
}

// claim notes that the VM exists, unless its creation has failed.
func (v *vm) claim(err error) error {
	if err == nil {
		v.node = v.Catalog.Node
	}
	return err
}

// createOn creates the VM with the scratch disk on a storage, in a format with snapshots if there is one.
func (v *vm) createOn(ctx context.Context, s *storage.Config) error {
	disk := s.ID + ":0,import-from=" + filepath.Join(v.dir, freshImage)
	if formats, _ := v.Catalog.Formats(s); slices.Contains(formats, "qcow2") {
		disk += ",format=qcow2"
	}
	return v.create(ctx, "--virtio0", disk, "--boot", "order=virtio0")
}

func (v *vm) start(ctx context.Context) error { return v.do(ctx, "qm", "start", v.id) }

func (v *vm) stop(ctx context.Context) error {
	return v.do(ctx, "pvesh", "create", v.path()+"/status/stop")
}

func (v *vm) remove(ctx context.Context) error {
	if v.node == "" {
		return nil
	}
	stopErr := v.stop(ctx)
	if err := v.do(ctx, "pvesh", "delete", v.path(), "--destroy-unreferenced-disks", "1"); err != nil {
		return errors.Join(stopErr, err)
	}
	v.node = ""
	return v.emptyTrash(ctx, v.id)
}

func (t *test) emptyTrash(ctx context.Context, id string) error {
	if days, err := trash.Dir(ctx, t.Catalog.Tree).Days(); err != nil || days == 0 {
		return err
	}
	return t.do(ctx, "pvesm", "trash", "empty", id)
}

// bootTimeout is how long the VM may take to write to its disk.
const bootTimeout = time.Minute

// boot starts the VM, and returns when its program has written.
func (v *vm) boot(ctx context.Context) error {
	if err := v.start(ctx); err != nil {
		return err
	}
	for end := time.Now().Add(bootTimeout); time.Now().Before(end); {
		var status struct{ DiskWrite int64 }
		if err := v.get(ctx, v.path()+"/status/current", &status); err != nil || status.DiskWrite >= copiedSize {
			return err
		}
		if err := wait.Sleep(ctx, 300*time.Millisecond); err != nil {
			return err
		}
	}
	return fmt.Errorf("the VM has not written to its disk within %s", bootTimeout)
}

func (v *vm) volume(ctx context.Context) (string, error) {
	var config struct{ Virtio0 string }
	err := v.get(ctx, v.path()+"/config", &config)
	volume, _, _ := strings.Cut(config.Virtio0, ",")
	return volume, err
}

// compare fails unless the disk of the stopped VM has the content of an image.
func (v *vm) compare(ctx context.Context, image string) error {
	volume, err := v.volume(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
	defer cancel()
	if err := v.Catalog.ActivateVolumes(ctx, "", volume); err != nil {
		return err
	}
	disk, err := v.Catalog.Blockdev(volume, "")
	if err == nil {
		err = v.compareImages(ctx, disk, storage.Blockdev{Format: "raw", Node: map[string]any{"driver": "file", "filename": filepath.Join(v.dir, image)}})
	}
	return errors.Join(err, v.Catalog.DeactivateVolumes(ctx, "", volume))
}

// compareImages reads past the page cache, which would hide what the storage has.
func (v *vm) compareImages(ctx context.Context, disk, want storage.Blockdev) error {
	const differs = 1 // the exit status
	out, err := v.Catalog.Run.Run(ctx, host.Command{Argv: []string{"qemu-img", "compare", "-T", "none", "--image-opts", disk.ImageOpts(), want.ImageOpts()}})
	if exit, hasFailed := errors.AsType[*host.ExitError](err); hasFailed && exit.Code == differs {
		return fmt.Errorf("the disk does not have the data that was written: %s", out)
	}
	return err
}
