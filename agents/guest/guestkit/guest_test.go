package guestkit

import (
	"fmt"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func parse(t *testing.T, vmid uint32, content string) *guest.Config {
	t.Helper()
	c, problems := guest.Parse(layout.QEMU, vmid, content)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	return c
}

func TestLockedGuestSaysSo(t *testing.T) {
	c := parse(t, 100, "lock: backup\n")
	if err := CheckLock(c); err == nil || err.Error() != "VM is locked (backup)" {
		t.Errorf("error %v", err)
	}
	c.Kind = layout.LXC
	if err := CheckLock(c); err == nil || err.Error() != "CT is locked (backup)" {
		t.Errorf("error %v", err)
	}
}

// TestSettle starts a guest whose configuration is edited meanwhile.
func TestSettle(t *testing.T) {
	const read = "cores: 1\nname: old\ntablet: 0\n\n[PENDING]\ncores: 2\ndelete: tablet\n"
	for _, c := range []struct{ now, want string }{
		{read, "cores: 2\nname: old\n"},
		{"cores: 1\nname: new\nonboot: 1\ntablet: 0\n\n[PENDING]\ncores: 2\ndelete: tablet\n", "cores: 2\nname: new\nonboot: 1\n"},
		{"cores: 1\ntablet: 0\n\n[PENDING]\ncores: 3\ndelete: tablet\n", "cores: 1\n\n[PENDING]\ncores: 3\n"},
		{"cores: 4\ntablet: 1\n", "cores: 4\ntablet: 1\n"},
	} {
		then, _ := guest.Parse(layout.QEMU, 100, read)
		now, _ := guest.Parse(layout.QEMU, 100, c.now)
		Settle(now, then)
		if got := now.Text(); got != c.want {
			t.Errorf("%q becomes\n%s\nwant\n%s", c.now, got, c.want)
		}
	}
}

func TestAsStartedHasWhatWaits(t *testing.T) {
	c, _ := guest.Parse(layout.QEMU, 100, "cores: 1\ntablet: 0\n\n[PENDING]\n#new\ncores: 2\ndelete: tablet\n")
	if got := AsStarted(c).Text(); got != "#new\ncores: 2\n" {
		t.Errorf("%q", got)
	}
}

func TestAddUnusedTakesTheFirstFreeNumberOnce(t *testing.T) {
	s := guest.NewSection()
	s.Set("unused1", "local:b")
	for _, volume := range []string{"local:a", "local:b", "local:c", "local:a"} {
		if err := AddUnused(s, volume); err != nil {
			t.Fatal(err)
		}
	}
	if got := fmt.Sprintln(s.Keys(), s.Get("unused0"), s.Get("unused2")); got != "[unused0 unused1 unused2] local:a local:c\n" {
		t.Errorf("unused %s", got)
	}
	for i := range maxUnused - 3 {
		if err := AddUnused(s, fmt.Sprint("local:", i)); err != nil {
			t.Fatal(err)
		}
	}
	if AddUnused(s, "local:more") == nil {
		t.Error("there is no end of numbers")
	}
}
