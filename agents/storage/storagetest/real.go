package storagetest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/capacity"
	"etcpve/agents/storage/space"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/guestlist"
)

// Real is an empty storage that really keeps data, and has between 30 and 256 MiB of space.
type Real struct {
	Plugin   storage.Plugin
	Type     string
	Settings string     // its lines in storage.cfg, separated by semicolons
	Tree     pvefs.Tree // with the files that the plugin needs; by default an empty one

	// Allocated asks the machine how many bytes a volume takes. It is nil if copies cannot be thin.
	Allocated func(t *testing.T, v storage.Volume, path string) int64
	// Fill makes the storage full, and returns what undoes that. By default a volume takes all space.
	Fill func(t *testing.T) (undo func())
}

const (
	subject  = "subject" // the ID of the storage
	diskSize = 12 << 20
	diskData = 1<<20 + 4096

	verbTimeout = 5 * time.Minute // for an emulated machine
)

// RunReal tests the rules that need real data: those for copies, and for a storage that is full.
func RunReal(t *testing.T, r Real) {
	t.Run("CopiesKeepContentAndHoles", func(t *testing.T) { r.open(t).copies() })
	t.Run("NewSpaceShowsNoOldData", func(t *testing.T) { r.open(t).zeroes() })
	t.Run("WhatDoesNotFitIsRefused", func(t *testing.T) { r.open(t).refuses() })
	t.Run("AFullStorageCanBeEmptied", func(t *testing.T) { r.open(t).empties() })
}

// Sh runs a shell script, and returns its output.
func Sh(t testing.TB, format string, args ...any) string {
	t.Helper()
	script := fmt.Sprintf(format, args...)
	out, err := host.System{}.Run(context.WithoutCancel(t.Context()), host.Command{Argv: []string{"sh", "-ec", script}})
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return strings.TrimSpace(string(out))
}

// Bytes is Sh for a script whose output begins with a number.
func Bytes(t testing.TB, format string, args ...any) (bytes int64) {
	t.Helper()
	if _, err := fmt.Sscan(Sh(t, format, args...), &bytes); err != nil {
		t.Fatalf("%s: %v", format, err)
	}
	return bytes
}

// Catalog returns one that has the storage under the ID "subject".
func (r Real) Catalog(t *testing.T) storage.Catalog {
	c := storage.Catalog{Tree: pvefs.At(cmp.Or(r.Tree.Dir(), t.TempDir())), Node: "n1", Plugins: map[string]storage.Plugin{r.Type: r.Plugin}, Run: host.System{}, Locks: t.TempDir()}
	text := fmt.Sprintf("%s: %s\n\tcontent images,rootdir\n\t%s\n", r.Type, subject, strings.ReplaceAll(r.Settings, "; ", "\n\t"))
	if err := errors.Join(c.Tree.MkdirAll("priv/lock"), os.WriteFile(c.Tree.Path(storage.File), []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
	guestlist.WriteSingleNode(t, c.Tree)
	return c
}

// A scene is one test of a Real storage.
type scene struct {
	*testing.T
	Real
	storages storage.Catalog
	gauge    capacity.Gauge
}

func (r Real) open(t *testing.T) scene {
	s := scene{T: t, Real: r, storages: r.Catalog(t)}
	s.gauge = capacity.Gauge{Catalog: s.storages, Printf: t.Logf}
	if p, ok := r.Plugin.(storage.Preparer); ok { // as the agent does
		config, _, err := s.storages.Activate(t.Context(), subject)
		s.must(err)
		p.Prepare(t.Context(), config)
	}
	s.awaitSpaceAtEnd()
	return s
}

// awaitSpaceAtEnd has the next test begin with an empty file system. The kernel frees a deleted
// file only some milliseconds after the last program has ended that Landlock had confined to it.
func (s scene) awaitSpaceAtEnd() {
	config, _, err := s.storages.Find(subject)
	s.must(err)
	if config.Path() == "" {
		return
	}
	empty, err := space.OfFiles(config.Path())
	s.must(err)
	s.Cleanup(func() {
		if s.Failed() { // it may have left volumes
			return
		}
		await.Until(s.T, "the space of the deleted volumes", func() error {
			now, err := space.OfFiles(config.Path())
			if missing := empty.Free - now.Free; err == nil && missing > 1<<20 {
				return fmt.Errorf("%d bytes are still in use", missing)
			}
			return err
		})
	})
}

func (s scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// image writes a raw image of a size, which begins with random data and then has some MiB of written zeros.
func (s scene) image(size, random, zeros int64) string {
	content := make([]byte, random+zeros)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content[:random]) // it never fails
	path := filepath.Join(s.TempDir(), "image.raw")
	s.must(errors.Join(os.WriteFile(path, content, 0o600), os.Truncate(path, size)))
	return path
}

// copy makes a full copy as a task does.
func (s scene) copy(ctx context.Context, from, snapshot string, vmid uint32) (made string, err error) {
	err = space.Guard(ctx, func(ctx context.Context) error {
		id, err := s.storages.Copy(ctx, storage.Copying{From: from, Snapshot: snapshot, To: subject, VMID: vmid})
		made = id.String()
		return err
	})
	return made, err
}

func (s scene) mustCopy(from, snapshot string, vmid uint32) string {
	s.Helper()
	made, err := s.copy(s.Context(), from, snapshot, vmid)
	s.must(err)
	return made
}

func (s scene) imageOpts(volume string) string {
	s.Helper()
	if !filepath.IsAbs(volume) {
		s.must(s.storages.ActivateVolumes(s.Context(), "", volume))
	}
	b, err := s.storages.Blockdev(volume, "")
	s.must(err)
	return b.ImageOpts()
}

func (s scene) expectContent(what, volume, want string) {
	s.Helper()
	argv := []string{"qemu-img", "compare", "-U", "--image-opts", s.imageOpts(want), s.imageOpts(volume)}
	if out, err := (host.System{}).Run(s.Context(), host.Command{Argv: argv}); err != nil {
		s.Errorf("%s: the content of %s differs: %v: %s", what, volume, err, out)
	}
}

func (s scene) free(volumes ...string) {
	s.Helper()
	for _, volume := range volumes {
		ctx, cancel := context.WithTimeout(s.Context(), verbTimeout)
		if err := s.storages.Free(ctx, volume); err != nil {
			s.Errorf("free %s: %v", volume, err)
		}
		cancel()
	}
}

func (s scene) expectVolumes(want int) {
	s.Helper()
	if all, err := s.storages.List(s.Context(), subject, storage.Images, 0); err != nil || len(all) != want {
		s.Errorf("the storage has %+v (%v), want %d volumes", all, err, want)
	}
}

func (s scene) can(ability, volume, snapshot string) bool {
	can, err := s.storages.Can(ability, volume, snapshot)
	s.must(err)
	return can
}

func (s scene) copies() {
	ctx, source := s.Context(), s.image(diskSize, diskData, 4<<20)
	check := func(what, volume string) {
		s.Helper()
		s.expectContent(what, volume, source)
		if s.Allocated == nil {
			return
		}
		at, err := s.storages.Locate(volume)
		s.must(err)
		path, err := s.storages.Path(volume)
		s.must(err)
		if got := s.Allocated(s.T, at.Volume, path); got > 3<<20 {
			s.Errorf("%s: %d KiB are allocated for %d KiB of data", what, got>>10, diskData>>10)
		}
	}
	first := s.mustCopy(source, "", 100)
	check("import", first)
	if got, err := s.gauge.OfVolume(first, "").Count(ctx); err != nil || got != diskData {
		s.Errorf("counted %d bytes of data (%v), want %d", got, err, diskData)
	}
	second := s.mustCopy(first, "", 101)
	check("full clone", second)
	s.free(second)
	forms, err := s.storages.Streams(first, storage.Stream{})
	s.must(err)
	for _, form := range forms {
		var stream bytes.Buffer
		s.must(s.storages.Export(ctx, first, storage.Stream{Format: form}, &stream))
		_, err := s.storages.Import(ctx, second, storage.Stream{Format: form}, false, nil, &stream)
		s.must(err)
		check("stream "+form, second)
		s.free(second)
	}
	if s.can("snapshot", first, "") && s.can("copy", first, "one") {
		s.must(s.storages.Snapshot(ctx, first, "one"))
		second = s.mustCopy(first, "one", 101)
		check("copy of a snapshot", second)
		s.free(second)
		s.must(s.storages.DeleteSnapshot(ctx, first, "one"))
	}
	if config, _, _ := s.storages.Find(subject); s.can("snapshot", first, "") && config.Path() == "" {
		s.must(s.storages.DeleteSnapshot(ctx, first, "missing")) // as after a failed creation, or a native tool's deletion
	}
	if s.can("template", first, "") {
		base, err := s.storages.CreateBase(ctx, first)
		s.must(err)
		first = base.String()
		linked, err := s.storages.Clone(ctx, first, storage.Request{VMID: 101}, "")
		s.must(err)
		second = s.mustCopy(linked.String(), "", 102)
		check("copy of a linked clone", second)
		s.free(second, linked.String())
	}
	s.free(first)
	s.expectVolumes(0)
}

// zeroes creates and grows a volume in the space of a deleted one.
func (s scene) zeroes() {
	s.free(s.mustCopy(s.image(diskSize, diskSize, 0), "", 100))
	made, err := s.storages.Alloc(s.Context(), subject, storage.Request{VMID: 101, Bytes: 1 << 20})
	s.must(err)
	empty := s.image(diskSize, 0, 0)
	s.expectContent("a new volume", made.String(), empty)
	s.must(s.storages.Resize(s.Context(), made.String(), diskSize))
	s.expectContent("a grown volume", made.String(), empty)
	s.free(made.String())
}

func (s scene) room() space.Room {
	room, err := s.storages.Room(s.Context(), subject, 100)
	if err != nil || !room.IsKnown || room.Free > 256<<20 {
		s.Fatalf("the storage has the room %+v (%v), want at most 256 MiB", room, err)
	}
	return room
}

// available returns the free bytes of the storage, its reserve included.
func (s scene) available() int64 {
	config, _, err := s.storages.Find(subject)
	s.must(err)
	status, err := s.storages.Status(s.Context(), config)
	s.must(err)
	return status.Available
}

func (s scene) checkSpace(path string) error {
	source, size, err := s.storages.Source(s.Context(), path)
	s.must(err)
	n := s.gauge.OfImage(path, source)
	n.Storage, n.Size = subject, size
	return capacity.Check(s.Context(), func(context.Context, string) (space.Room, error) { return s.room(), nil }, []capacity.Need{n})
}

func (s scene) refuses() {
	beside := s.startNeighbour()
	room := s.room()
	size := (s.available()>>22 + 3) << 22
	isThin, large := !room.IsThick && !room.FillsDisks, s.image(size, size, 0)
	want := fmt.Sprintf("not enough space on storage 'subject': %d MiB are needed", size>>20)
	if err := s.checkSpace(large); strings.Contains(fmt.Sprint(err), want) == (isThin && room.Compresses) {
		s.Errorf("too much data for %+v: got %v", room, err)
	}
	zeros := s.image(size, diskData, size-diskData)
	if err := s.checkSpace(zeros); (err == nil) != isThin {
		s.Errorf("a large disk with written zeros for %+v: got %v", room, err)
	} else if isThin {
		s.free(s.mustCopy(zeros, "", 100))
	}
	if s.Type != "rbd" { // whose figures come too late for so small a pool
		if _, err := s.copy(s.Context(), large, "", 100); err == nil {
			s.Error("an unchecked copy that is too large has succeeded")
		}
	}
	if failures := beside.stop(); failures > 0 {
		s.Errorf("%d writes of the neighbour have failed", failures)
	}
	s.free(beside.volume)
	s.expectVolumes(0)
}

// fill takes all space with volumes, as guests do.
func (s scene) fill() (undo func()) {
	room := s.room()
	if room.IsThick {
		made, err := s.storages.Alloc(s.Context(), subject, storage.Request{VMID: 103, Bytes: room.Free})
		s.must(err)
		return func() { s.free(made.String()) }
	}
	size := (s.available()>>22 + 4) << 22
	made, err := s.storages.Alloc(s.Context(), subject, storage.Request{VMID: 103, Bytes: size})
	s.must(err)
	argv := []string{"qemu-img", "convert", "-n", "-t", "none", "--image-opts", "--target-image-opts", s.imageOpts(s.image(size, size, 0)), s.imageOpts(made.String())}
	if _, err := (host.System{}).Run(s.Context(), host.Command{Argv: argv}); err == nil {
		s.Fatal("the storage has not run full")
	}
	return func() { s.free(made.String()) }
}

func (s scene) empties() {
	source := s.image(diskSize, diskData, 0)
	disk, spare, beside := s.mustCopy(source, "", 100), s.mustCopy(source, "", 102), s.startNeighbour()
	hasSnapshot := s.can("snapshot", disk, "")
	if hasSnapshot {
		s.must(s.storages.Snapshot(s.Context(), disk, "one"))
	}
	large, fill := s.image(8<<20, 8<<20, 0), s.fill
	if s.Fill != nil {
		fill = func() func() { return s.Fill(s.T) }
	}
	undo := fill()
	try := func(verb string, do func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(s.Context(), verbTimeout)
		defer cancel()
		err := do(ctx)
		if s.Logf("%s: %v", verb, err); ctx.Err() != nil {
			s.Errorf("%s hangs on a full storage", verb)
		}
		return err
	}
	if err := try("copy", func(ctx context.Context) error { _, err := s.copy(ctx, large, "", 101); return err }); err == nil {
		s.Error("a copy to a full storage has succeeded")
	}
	// These may fail, but must neither hang nor damage the disk.
	_ = try("resize", func(ctx context.Context) error { return s.storages.Resize(ctx, disk, diskSize+4<<20) })
	if hasSnapshot {
		_ = try("rollback", func(ctx context.Context) error { return s.storages.Rollback(ctx, disk, "one") })
		if err := try("delete a snapshot", func(ctx context.Context) error { return s.storages.DeleteSnapshot(ctx, disk, "one") }); err != nil {
			s.Errorf("a snapshot cannot be deleted from a full storage: %v", err)
		}
		_ = try("snapshot", func(ctx context.Context) error { return s.storages.Snapshot(ctx, disk, "two") })
	}
	s.free(spare)
	undo()
	beside.stop()
	s.expectContent("after the verbs", disk, source)
	s.free(disk)
	again := s.mustCopy(source, "", 100)
	s.expectContent("after the storage was emptied", again, source)
	s.free(again, beside.volume)
	s.expectVolumes(0)
}
