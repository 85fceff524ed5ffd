package vmlist

import (
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/layout"
)

func TestParse(t *testing.T) {
	for content, want := range map[string][]layout.Guest{
		"{\n\"version\": 1\n\n}\n": nil,
		"{\n\"version\": 7,\n\"ids\": {\n\"1000\": { \"node\": \"n2\", \"type\": \"lxc\", \"version\": 3 },\n" +
			"\"200\": { \"node\": \"n1\", \"type\": \"qemu\", \"version\": 4 },\n\"x\": { \"node\": \"n1\", \"type\": \"qemu\", \"version\": 4 }}\n\n}\n": {
			{VMID: 200, Node: "n1", Kind: layout.QEMU}, {VMID: 1000, Node: "n2", Kind: layout.LXC}},
	} {
		got, err := Parse(content)
		if err != nil || !slices.Equal(got.Guests(), want) {
			t.Errorf("%s: %v, %v; want %v", content, got, err, want)
		}
	}
	if _, err := Parse("{"); err == nil || !strings.HasPrefix(err.Error(), ".vmlist: ") {
		t.Errorf("half a file: %v", err)
	}
}

func TestParseLabels(t *testing.T) {
	got := ParseLabels("100 lock backup\n100 tags b;a\nx lock y\n101 color red\n102 uid abcdefghij234567klmn\n102 rtime 5\n200 tags \u00e4\n")
	for vmid, want := range map[uint32]Labels{100: {Lock: "backup", Tags: "b;a"}, 101: {}, 102: {UID: "abcdefghij234567klmn", Registered: 5}, 200: {Tags: "\u00e4"}, 300: {}} {
		if got[vmid] != want {
			t.Errorf("guest %d: %+v, want %+v", vmid, got[vmid], want)
		}
	}
}
