package view

import (
	"errors"
	"io/fs"
	"reflect"
	"testing"
	"testing/fstest"

	"etcpve/cfs/layout"
)

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func sample() fstest.MapFS {
	return fstest.MapFS{
		"nodes/n1/qemu-server/100.conf":  {Data: []byte("memory: 32\n")},
		"nodes/n1/qemu-server/100.conf~": {},
		"nodes/n1/lxc/99.conf":           {},
		"power/100":                      {Data: []byte("running\n")},
	}
}

func TestOverlayMovesAGuestAndLeavesTheTreeAlone(t *testing.T) {
	before := New(sample())
	here, there := layout.Guest{VMID: 100, Node: "n1", Kind: layout.QEMU}, layout.Guest{VMID: 100, Node: "n2", Kind: layout.QEMU}
	after := before.With(map[string][]byte{here.Path(): nil, there.Path(): []byte("memory: 64\n")})
	for _, c := range []struct {
		view        *View
		guest, gone layout.Guest
		memory      string
	}{{before, here, there, "32"}, {after, there, here, "64"}} {
		found, _, _ := c.view.Locate(100)
		equal(t, "Locate", found, c.guest)
		all, _ := c.view.Guests()
		equal(t, "Guests", all, []layout.Guest{{VMID: 99, Node: "n1", Kind: layout.LXC}, c.guest})
		config, _, err := c.view.Guest(c.guest)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, "memory", config.Main.Get("memory"), c.memory)
		_, _, err = c.view.Guest(c.gone)
		equal(t, "missing", errors.Is(err, fs.ErrNotExist), true)
	}
	names, _ := after.List("nodes/n1/qemu-server")
	equal(t, "names", len(names), 0)
}

func TestAFileIsParsedAgainOnlyWhenItHasChanged(t *testing.T) {
	files, calls := sample(), 0
	v := New(files)
	parse := func(text string) int { calls++; return len(text) }
	for range 2 {
		n, _ := Parsed(v, "power/100", parse)
		equal(t, "length", n, 8)
	}
	files["power/100"].Data = []byte("paused\n")
	n, _ := Parsed(v, "power/100", parse)
	equal(t, "length and calls", []int{n, calls}, []int{7, 2})
}

func TestRecordingListsMissingFilesToo(t *testing.T) {
	v, reads := New(sample()).Recording()
	state, _ := v.Power(100)
	equal(t, "state", state, "running")
	_, _ = v.Users()
	_, _ = v.List("firewall")
	equal(t, "files", reads.Files(), []string{"power/100", "user.cfg"})
	equal(t, "directories", reads.Dirs(), []string{"firewall"})
	equal(t, "affected", []bool{reads.Affected("firewall/1.fw"), reads.Affected("power/101")}, []bool{true, false})
}
