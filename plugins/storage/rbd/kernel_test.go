package rbd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

func TestWhoNeedsADeviceGetsOneWithoutKRBD(t *testing.T) {
	p := New(hosttest.New(t, "$ rbd -n client.admin showmapped --format json\n> []\n$ rbd -n client.admin map rbd/vm-100-disk-0\n"), pvefs.At(t.TempDir()))
	c, v := &storage.Config{ID: "one", Type: "rbd", Devices: true}, storage.Volume{File: "vm-100-disk-0"}
	path, err := p.Path(c, v, "")
	if err = errors.Join(err, p.ActivateVolume(t.Context(), c, v, "")); err != nil || path != "/dev/rbd/rbd/vm-100-disk-0" {
		t.Errorf("%s, %v", path, err)
	}
}

func TestTheKernelGetsABounceBufferForWindows(t *testing.T) {
	p := New(hosttest.New(t, "$ rbd -n client.admin showmapped --format json\n> []\n$ rbd -n client.admin map rbd/vm-100-disk-0 --options rxbounce\n"), pvefs.At(t.TempDir()))
	ctx := storage.WithHints(t.Context(), storage.Hints{Windows: true})
	if err := p.ActivateVolume(ctx, &storage.Config{ID: "one", Type: "rbd", Devices: true}, storage.Volume{File: "vm-100-disk-0"}, ""); err != nil {
		t.Error(err)
	}
}

func TestAnImageOfAnotherClusterIsNotTakenForOurs(t *testing.T) {
	const asked = `$ rbd -n client.admin showmapped --format json
> [{"id":"3","pool":"rbd","namespace":"","name":"vm-100-disk-0","snap":"-","device":"/dev/rbd3"}]
$ ceph -n client.admin fsid --format json
> {"fsid":"ours"}
`
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "3"), 0o700), os.WriteFile(filepath.Join(dir, "3/cluster_fsid"), []byte("theirs\n"), 0o600),
		os.WriteFile(filepath.Join(dir, storage.File), []byte("rbd: one\n\tkrbd 1\n\nrbd: two\n\tmonhost 10.0.0.2\n\tkrbd 1\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	p := Plugin{hosttest.New(t, asked+asked), pvefs.At(dir), dir}
	c, v := &storage.Config{ID: "one", Type: "rbd", Devices: true}, storage.Volume{File: "vm-100-disk-0"}
	if err := p.ActivateVolume(t.Context(), c, v, ""); err == nil || !strings.Contains(err.Error(), "another Ceph cluster") {
		t.Errorf("activated: %v", err)
	}
	if err := p.DeactivateVolume(t.Context(), c, v, ""); err != nil {
		t.Error(err)
	}
}
