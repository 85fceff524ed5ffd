package storage_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"etcpve/agents/storage"
	"etcpve/cfs/format/view"
	"etcpve/plugins/storage/dir"
)

func TestADirectoryDoesNotFallBackToTheDiskBeneathItsMount(t *testing.T) {
	disk := t.TempDir()
	if err := unix.Mount("disk", disk, "tmpfs", 0, ""); err != nil {
		t.Skip("needs root: ", err)
	}
	defer func() { _ = unix.Unmount(disk, unix.MNT_DETACH) }()
	cfg := thin + "dir: usb\n\tpath " + disk + "/guests\n"
	c, _ := newCatalog(t, cfg)
	c.Homes, c.Plugins["dir"] = t.TempDir(), dir.Plugin{}
	boot := func() error {
		a := storage.NewAgent(storage.Options{Catalog: c, Log: slog.New(slog.DiscardHandler)})
		wanted, e1 := a.Desired(view.Of(c.Tree), "")
		e2 := a.Apply(t.Context(), "", storage.Action{Activate: true, Config: wanted.Configs["usb"]})
		_, e3 := a.Observe(t.Context(), "", wanted)
		return errors.Join(e1, e2, e3)
	}
	if err := errors.Join(boot(), unix.Unmount(disk, unix.MNT_DETACH)); err != nil {
		t.Fatal(err)
	}
	s, _, activateErr := c.Activate(t.Context(), "usb")
	_, statusErr := c.Status(t.Context(), s)
	for _, err := range []error{activateErr, statusErr, boot()} {
		if !strings.Contains(fmt.Sprint(err), "pvesm set usb --is_mountpoint 0") {
			t.Errorf("without the mount: got %v, want a refusal with the remedy", err)
		}
	}
	if entries, _ := os.ReadDir(disk); len(entries) > 0 {
		t.Errorf("%v was created beneath the mount", entries)
	}
	for _, line := range []string{"\tis_mountpoint 0\n", ""} {
		define(t, c, cfg+line)
		if err := boot(); err != nil {
			t.Errorf("after the move was accepted, with %q: %v", line, err)
		}
	}
}
