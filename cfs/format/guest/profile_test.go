package guest

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/layout"
)

const profilesText = "vm: small\n\tcores 2\n\tmemory 1024\n\tonboot\n\nvm: big\n\tcores 8\n\nct: small\n\tswap 0\n"

func withProfile(kind layout.Kind, content string) *Config {
	c, _ := Parse(kind, 100, content)
	ParseProfiles(profilesText).Apply(kind, c.Main)
	return c
}

func TestAProfileGivesOnlyUnsetValues(t *testing.T) {
	for _, c := range []struct {
		kind          layout.Kind
		content, want string
	}{
		{layout.QEMU, "use: small\nmemory: 64\n", "cores: 2\nonboot: 1\nuse: small\nmemory: 64\n"},
		{layout.QEMU, "use: big\n\n[sn]\nuse: big\n", "cores: 8\nuse: big\n\n[sn]\nuse: big\n"},
		{layout.QEMU, "memory:   64\n", "memory:   64\n"},
		{layout.LXC, "use: small\n", "swap: 0\nuse: small\n"},
		{layout.LXC, "use: big\n", "container profile 'big' does not exist in virtual-guest/profiles.cfg"},
	} {
		got, err := ParseProfiles(profilesText).Effective(layout.Guest{Kind: c.kind, VMID: 100}, c.content)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s %q: got %q, want %q", c.kind, c.content, got, c.want)
		}
	}
}

func TestASaveDoesNotCopyTheProfile(t *testing.T) {
	for _, c := range []struct{ content, change, want string }{
		{"use: small\n", "name=a", "name: a\nuse: small\n"},
		{"use: small\n", "cores=2 memory=1024 onboot=1", "use: small\n"},
		{"use: small\n", "cores=3", "cores: 3\nuse: small\n"},
		{"cores: 3\nuse: small\n", "cores=2", "use: small\n"},
		{"cores: 3\nuse: small\n", "cores=", "use: small\n"},
		{"cores: 2\nuse: small\n", "cores=2 name=a", "cores: 2\nname: a\nuse: small\n"},
		{"use: small\n", "use=big", "use: big\n"},
		{"use: small\n", "use=big cores=2", "cores: 2\nuse: big\n"},
		{"name: a\nuse: small\n", "use=", "name: a\n"},
	} {
		config := withProfile(layout.QEMU, c.content)
		old := config.Main.Clone()
		for _, setting := range strings.Fields(c.change) {
			if key, value, _ := strings.Cut(setting, "="); value == "" {
				config.Main.Delete(key)
			} else {
				config.Main.Set(key, value)
			}
		}
		config.Main = ParseProfiles(profilesText).Reduce(layout.QEMU, config.Main, old)
		if got, err := Update(c.content, config); got != c.want || err != nil {
			t.Errorf("%q with %s: got %q, %v; want %q", c.content, c.change, got, err, c.want)
		}
	}
}

func TestCopiesOfAGuestAreComplete(t *testing.T) {
	for content, want := range map[string]string{"use: big\n": "cores: 8\n", "use: gone\n": "use: gone\n"} {
		if got := BackupText(withProfile(layout.QEMU, content)); got != want {
			t.Errorf("backup of %q: got %q, want %q", content, got, want)
		}
	}
	for snapshot, keeps := range map[string]bool{"cores: 4\nuse: big\n": true, "use: big\n": false, "cores: 2\nuse: small\n": false} {
		c := withProfile(layout.QEMU, "cores: 1\nuse: big\n\n[sn]\n"+snapshot)
		if c.Snapshots["sn"].FitProfile(c.Main); c.Snapshots["sn"].Has(Use) != keeps {
			t.Errorf("snapshot %q: keeps its profile: got %v, want %v", snapshot, !keeps, keeps)
		}
	}
}

func TestProfilesRefuseWhatCannotBeShared(t *testing.T) {
	if refused := CheckProfiles(profilesText); refused != nil {
		t.Fatal(refused)
	}
	for header, lines := range map[string][]string{
		"vm": {"scsi0 local:1", "efidisk0 local:1", "unused0 local:1/a.raw", "net0 virtio", "name a", "smbios1 sku=a", "vmgenid 1", "hostpci0 01:00", "cipassword a",
			"protection 1", "template 1", "lock backup", "tags a", "use big", "swap 1", "corez 1", "cores: 1", "cores x"},
		"ct": {"rootfs local:1", "mp0 local:1,mp=/a", "net0 name=eth0", "hostname a", "unprivileged 0", "dev0 /dev/null", "lxc.cap.drop mknod"},
	} {
		for _, line := range lines {
			content := header + ": one\n\t" + line + "\n"
			if refused := CheckProfiles(content); len(refused) != 1 || refused[0].Line != 2 {
				t.Errorf("%q: got %v, want a refusal of line 2", content, refused)
			}
			// A node of an older version saves the file unchecked.
			kind, s := map[string]layout.Kind{"vm": layout.QEMU, "ct": layout.LXC}[header], NewSection()
			s.Set(Use, "one")
			if ParseProfiles(content).Apply(kind, s); s.ProfileError() == nil || s.Len() != 1 {
				t.Errorf("%q: got the settings %v, %v; want an unusable profile", content, s.Keys(), s.ProfileError())
			}
		}
	}
	if got := fmt.Sprint(CheckProfiles("qemu: one\n\tcores 1\n")); !strings.Contains(got, "expected one of ct, vm") {
		t.Errorf("an unknown type: got %s", got)
	}
}

func TestEveryShareableKeyExists(t *testing.T) {
	for kind, keys := range Shareable {
		for _, key := range keys {
			if Keys(kind)[key] == nil && Keys(kind)[key+"0"] == nil {
				t.Errorf("%s has no setting %s", kind, key)
			}
		}
	}
}
