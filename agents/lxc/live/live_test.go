package live

import (
	"fmt"
	"strings"
	"testing"
)

func TestADeviceIsNotPluggedWithoutItsRestriction(t *testing.T) {
	for _, c := range []struct {
		unprivileged, device string
		waits                bool
	}{
		{"1", "/dev/sdb", false},
		{"1", "/dev/sdb,deny-write=1", true},
		{"0", "/dev/sdb,deny-write=1", false},
	} {
		now := map[string]string{"unprivileged": c.unprivileged}
		changes, pending := Plan(now, map[string]string{"unprivileged": c.unprivileged, "dev0": c.device}, nil)
		if len(changes)+len(pending) != 1 || (len(pending) == 1) != c.waits {
			t.Errorf("%+v: changes %v, pending %v", c, changes, pending)
		}
	}
}

func TestOrderOfChangesAndWhatWaits(t *testing.T) {
	config := func(text string) map[string]string {
		all := map[string]string{}
		for word := range strings.FieldsSeq(text) {
			key, value, _ := strings.Cut(word, "=")
			all[key] = value
		}
		return all
	}
	const card, app = "name=eth0,hwaddr=BC:24:11:00:00:01,ip=", " ostype=unmanaged entrypoint=/app"
	for name, c := range map[string]struct{ now, want, busy, plan string }{
		"replaced":          {"mp1=/a,mp=/d", "mp0=/b,mp=/d/", "", "[unplug mp1 plug mp0] []"},
		"replaced but busy": {"mp1=/a,mp=/d", "mp0=/b,mp=/d", "mp1", "[] [{mp1 it is in use in the container} {mp0 waits for a restart, because it would hide mp1}]"},
		"same path":         {"mp0=/a,mp=/d", "mp0=/a,mp=/d mp1=/b,mp=/d", "", "[] [{mp1 waits for a restart, because it would hide mp0}]"},
		"started twice":     {"mp0=/a,mp=/d mp1=/b,mp=/d", "mp1=/b,mp=/d", "", "[] [{mp0 waits for a restart}]"},
		"above":             {"mp0=/a,mp=/d/e", "mp0=/a,mp=/d/e mp1=/b,mp=/d mp2=/c,mp=/d/ee", "", "[plug mp2] [{mp1 waits for a restart, because it would hide mp0}]"},
		"root":              {"", "mp0=/a,mp=/", "", "[] [{mp0 waits for a restart, because it would hide rootfs}]"},
		"nested":            {"", "mp0=/a,mp=/d/e mp1=/b,mp=/d", "", "[plug mp1 plug mp0] []"},
		"nested removed":    {"mp0=/b,mp=/d mp1=/a,mp=/d/e", "", "", "[unplug mp1 unplug mp0] []"},
		"DHCP in a system":  {"net0=" + card + "10.0.0.1/24", "net0=" + card + "dhcp", "", "[] [{net0 waits for a restart, which starts the container's DHCP client}]"},
		"DHCP by the node":  {"net0=" + card + "10.0.0.1/24" + app, "net0=" + card + "dhcp" + app, "", "[change net0] []"},
	} {
		if got := fmt.Sprint(Plan(config(c.now), config(c.want), map[string]bool{c.busy: true})); got != c.plan {
			t.Errorf("%s: got %s, want %s", name, got, c.plan)
		}
	}
}
