package storage_test

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

// mapper is a type of storage whose volumes have devices.
type mapper struct {
	storage.Plugin
	active map[string]bool
}

func (mapper) Parse(name string) (storage.Volume, error) {
	return storage.Volume{Name: name, File: name}, nil
}

func (mapper) Activate(context.Context, *storage.Config) error { return nil }

func (m mapper) ActivateVolume(_ context.Context, _ *storage.Config, v storage.Volume, _ string) error {
	m.active[v.File] = true
	return nil
}

func (m mapper) DeactivateVolume(_ context.Context, _ *storage.Config, v storage.Volume, _ string) error {
	delete(m.active, v.File)
	return nil
}

func TestTheLastWhoUsesASharedVolumeGivesItUp(t *testing.T) {
	m := mapper{active: map[string]bool{}}
	c := storage.Catalog{Tree: pvefs.At(t.TempDir()), Locks: t.TempDir(), Plugins: map[string]storage.Plugin{"lvm": m}}
	after := func(what string, err error, want string) {
		t.Helper()
		if active := strings.Join(slices.Sorted(maps.Keys(m.active)), " "); err != nil || active != want {
			t.Errorf("after %s there is %q, want %q: %v", what, active, want, err)
		}
	}
	if err := os.WriteFile(c.Tree.Path(storage.File), []byte("lvm: san\n\tvgname a\n\tshared 1\n\nlvm: own\n\tvgname b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	one, endOne := c.Use(t.Context(), nil)
	two, endTwo := c.Use(t.Context(), nil)
	after("a task began", c.ActivateVolumes(one, "", "san:base", "san:copy", "own:local"), "base copy local")
	after("another began", c.ActivateVolumes(two, "", "san:base"), "base copy local")
	after("one ended", endOne(), "base local")
	after("both ended", endTwo(), "local")

	var has []string
	ctx, end := c.Use(t.Context(), func() []string { return has })
	after("a start began", c.ActivateVolumes(ctx, "", "san:first", "san:second"), "first local second")
	has = []string{"san:first", "san:second", "/dev/sda", "gone:third"}
	after("the start", end(), "first local second")

	_, end = c.Use(t.Context(), func() []string { return has })
	has = has[:1]
	after("a disk was unplugged", end(), "first local")

	ctx, stop := context.WithCancel(t.Context())
	_, end = c.Use(ctx, func() []string { return has })
	has = nil
	stop()
	after("the guest stopped", end(), "local")
}
