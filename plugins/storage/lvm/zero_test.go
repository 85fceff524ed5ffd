package lvm_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"etcpve/agents/storage"
	"etcpve/agents/storage/storagetest"
	"etcpve/plugins/storage/lvm"
)

const (
	mib        = 1 << 20
	disk, name = "subject:" + name, "vm-100-disk-0"
)

func sharedGroup(t *testing.T) (*machine, storage.Catalog) {
	m := newMachine("vg")
	return m, storagetest.Real{Plugin: lvm.New(m), Type: "lvm", Settings: "vgname vg; shared 1"}.Catalog(t)
}

func alloc(ctx context.Context, c storage.Catalog, r storage.Request) error {
	r.VMID, r.Bytes = 100, 101*mib
	_, err := c.Alloc(ctx, "subject", r)
	return err
}

func TestOnlyWhatNoCopyOverwritesIsZeroed(t *testing.T) {
	for isOverwritten, want := range map[bool]int64{false: 0, true: 72 * mib} {
		m, c := sharedGroup(t)
		err := errors.Join(alloc(t.Context(), c, storage.Request{IsOverwritten: isOverwritten}), c.ActivateVolumes(t.Context(), "", disk))
		if err != nil || m.oldData(name) != want {
			t.Errorf("overwritten: %t: got %v and %d MiB of old data, want %d", isOverwritten, err, m.oldData(name)/mib, want/mib)
		}
	}
}

func TestOthersUseTheStorageWhileAVolumeIsZeroed(t *testing.T) {
	m, c := sharedGroup(t)
	m.zeroing = func() error {
		m.zeroing = nil
		if err := c.ActivateVolumes(t.Context(), "", disk); !strings.Contains(fmt.Sprint(err), "still being created") {
			t.Errorf("activating it: got %v, want a refusal", err)
		}
		return alloc(t.Context(), c, storage.Request{})
	}
	if err := alloc(t.Context(), c, storage.Request{}); err != nil || !m.Has("vm-100-disk-1") {
		t.Errorf("got %v, and a second volume: %t", err, m.Has("vm-100-disk-1"))
	}
}

func TestAStoppedCreationLeavesNoVolume(t *testing.T) {
	m, c := sharedGroup(t)
	ctx, stop := context.WithCancel(t.Context())
	m.zeroing = func() error { stop(); return ctx.Err() }
	if err := alloc(ctx, c, storage.Request{}); !errors.Is(err, context.Canceled) || m.Has(name) {
		t.Errorf("got %v, and the volume stays: %t", err, m.Has(name))
	}
}

// crashWhileZeroing ends some work without its cleanup.
func (m *machine) crashWhileZeroing(work func()) {
	m.zeroing = func() error { runtime.Goexit(); return nil }
	var task sync.WaitGroup
	task.Go(work)
	task.Wait()
	m.zeroing = nil
}

func TestACrashExposesNoOldData(t *testing.T) {
	m, c := sharedGroup(t)
	m.crashWhileZeroing(func() { _ = alloc(t.Context(), c, storage.Request{}) })
	if err := c.ActivateVolumes(t.Context(), "", disk); err == nil {
		t.Errorf("a volume with %d MiB of old data can be used", m.oldData(name)/mib)
	}
	if err := errors.Join(c.Free(t.Context(), disk), alloc(t.Context(), c, storage.Request{})); err != nil {
		t.Fatal(err)
	}
	m.crashWhileZeroing(func() { _ = c.Resize(t.Context(), disk, 200*mib) })
	if err := c.ActivateVolumes(t.Context(), "", disk); err != nil || m.find(name).size != 104*mib {
		t.Errorf("after a crash in a resize: got %v and %d MiB, want the old size", err, m.find(name).size/mib)
	}
	if err := c.Resize(t.Context(), disk, 200*mib); err != nil || m.find(name).size != 200*mib || m.oldData(name) > 0 || m.Has("grow-"+name) {
		t.Errorf("the next resize: got %v and %d MiB, of which %d are old data", err, m.find(name).size/mib, m.oldData(name)/mib)
	}
}

func TestGrowingZeroesOnlyTheNewPart(t *testing.T) {
	for _, layout := range []string{"linear", "raid1"} {
		m, c := sharedGroup(t)
		m.lvs = append(m.lvs, &lv{name: name, layout: layout, size: 8 * mib, extents: m.allocate(8 * mib)})
		if err := c.Resize(t.Context(), disk, 21*mib); err != nil || m.find(name).size != 24*mib || m.oldData(name) != 8*mib {
			t.Errorf("%s: got %v and %d MiB, of which %d are not zeroed; want 24 and 8", layout, err, m.find(name).size/mib, m.oldData(name)/mib)
		}
	}
}

func TestAnImportZeroesTheRestOfItsLastExtent(t *testing.T) {
	m, c := sharedGroup(t)
	stream := append(binary.LittleEndian.AppendUint64(nil, 4*mib), bytes.Repeat([]byte{1}, 4*mib)...)
	_, err := c.Import(t.Context(), disk, storage.Stream{Format: "raw+size"}, false, nil, bytes.NewReader(stream))
	if err = errors.Join(err, c.ActivateVolumes(t.Context(), "", disk)); err != nil || m.oldData(name) > 0 {
		t.Errorf("got %v and %d MiB of old data", err, m.oldData(name)/mib)
	}
}
