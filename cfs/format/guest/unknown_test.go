package guest

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/layout"
)

func TestOnlyAnUnknownValueStopsTheStart(t *testing.T) {
	for _, c := range []struct {
		kind                 layout.Kind
		content, part, value string
	}{
		{layout.QEMU, "agent: 1,future=1\n", "future=1", ""},
		{layout.QEMU, "startup: order=1,future=1\n", "future=1", ""},
		{layout.QEMU, "meta: ctime=soon\n", "ctime=soon", ""},
		{layout.QEMU, "cpuunits: 500000\n", "500000", ""},
		{layout.QEMU, "ostype: win12\n", "", "win12"},
		{layout.QEMU, "vga: future,memory=16,more=1\n", "more=1", "future"},
		{layout.QEMU, "balloon: 512,future=1\n", "", "512,future=1"},
		{layout.QEMU, "ostype: l26\n\n[PENDING]\nostype: win12\n", "", "win12"},
		{layout.QEMU, "ostype: win12\n\n[PENDING]\ndelete: ostype\n", "", ""},
		{layout.QEMU, "ostype: l26\n\n[before]\nostype: win12\n", "", ""},
		{layout.LXC, "features: nesting=1,future=1\n", "future=1", ""},
		{layout.LXC, "rootfs: local:9/a.raw,mountoptions=future\n", "", "mountoptions=future"},
	} {
		config, problems := Parse(c.kind, 9, c.content)
		for _, p := range problems {
			if !p.IsTolerated() {
				t.Errorf("%q: %v makes the file unreadable", c.content, p)
			}
		}
		got := map[bool]string{}
		for _, u := range config.Unknowns() {
			got[u.StopsStart] += u.Text
		}
		if got[false] != c.part || got[true] != c.value || (config.StartError() == nil) != (c.value == "") {
			t.Errorf("%q: %q is harmless and %q stops the start (%v), want %q and %q", c.content, got[false], got[true], config.StartError(), c.part, c.value)
		}
		if config.Text() != c.content {
			t.Errorf("%q is written as %q", c.content, config.Text())
		}
	}
}

func TestARewrittenDriveKeepsWhatItDoesNotShow(t *testing.T) {
	// VirtIO disks have no option ssd, although other drives have.
	v, err := ParseVolume(layout.QEMU, "virtio0", "local:9/a.raw,ssd=1,cache=future,backup=future,size=1P")
	if err != nil || v.Volume != "local:9/a.raw" || v.has("ssd") || v.has("cache") || v.has("backup") {
		t.Fatalf("got %+v and %v, want only the volume", v, err)
	}
	v.Volume, v.Options["size"] = "other:9/b.raw", "2G"
	if got, want := v.String(), "other:9/b.raw,size=2G,ssd=1,cache=future,backup=future"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheVolumeOfAnUnusedLine(t *testing.T) {
	for _, value := range []string{"a1:b", "a1:b,future=1", "future=1,a1:b", "future=x:y,file=a1:b", "volume=a1:b"} {
		if got := BareVolume(value); got != "a1:b" {
			t.Errorf("%s: got %q, want a1:b", value, got)
		}
	}
}

func TestAMovedDiskBringsOnlyWhatWasUnknownBefore(t *testing.T) {
	const line = "local:9/a.raw,future=1,ssd=1"
	for key, want := range map[string]string{"sata0": "", "virtio0": "ssd"} {
		c := New(layout.QEMU, 9)
		c.Main.Bring(layout.QEMU, "scsi0", line)
		c.Main.Set(key, line)
		added := Added(layout.QEMU, 9, c.Text(), c.Stock())
		if got := fmt.Sprint(added); (added == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "future") {
			t.Errorf("%s: refused with %s, want %q", key, got, want)
		}
	}
}
