package holding

import (
	"reflect"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

func TestARecordNamesTheVersionThatItReplaces(t *testing.T) {
	want := Record{Node: "n1", Kind: layout.QEMU, State: Running, Volumes: []string{"a:b", "/dev/c"}, RunsAs: 7, Leaving: true, Problem: "a: b", Rival: "n2", Confirmed: true}
	first := want.Format(nil)
	second := want.Format(first)
	if got := Parse(second); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if !Replaces(first, nil) || !Replaces(second, first) || Replaces(first, second) || Replaces(nil, second) {
		t.Errorf("%q and %q are accepted in another order", first, second)
	}
}

func TestOnlyRemovalFromTheClusterEndsASilentNodesRecord(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	all, err := All(fstest.MapFS{
		".members":         file(`{"nodename":"n1","cluster":{"name":"c","quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":0}}}`),
		".holders/100":     file("node: n2\n"),
		".holders/101":     file("node: n3\n"),
		".holders/n1.qemu": file(""),
	})
	if want := map[uint32]Record{100: {Node: "n2"}}; err != nil || !reflect.DeepEqual(all, want) {
		t.Errorf("got %v, %v; want %v", all, err, want)
	}
}

func TestIsBound(t *testing.T) {
	storages := section.ParseDocument("dir: own\n\tpath /a\n\ndir: all\n\tpath /b\n\tshared 1\n\nnfs: nas\n\texport /c\n", "")
	for text, want := range map[string]bool{
		"memory: 32\n":                             false,
		"scsi0: own:100/vm-100-disk-0.raw\n":       true,
		"scsi0: local:100/vm-100-disk-0.raw\n":     true,
		"unused0: own:100/vm-100-disk-0.raw\n":     true,
		"[s1]\nscsi0: own:100/vm-100-disk-0.raw\n": true,
		"scsi0: all:100/vm-100-disk-0.raw\n":       false,
		"scsi0: nas:100/vm-100-disk-0.raw\n":       false,
		"scsi0: own:8\n":                           false,
		"ide2: own:iso/a.iso,media=cdrom\n":        false,
		"lock: backup\n":                           true,
		"lock: suspended\n":                        false,
	} {
		c, _ := guest.Parse(layout.QEMU, 100, text)
		if got := IsBound(c, storages); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}
