package format

import (
	"errors"
	"testing"

	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

func TestWritersRefuseValuesThatWouldAddALine(t *testing.T) {
	ofGuest := func(kind layout.Kind, change func(*guest.Config, string)) func(string) error {
		return func(v string) error {
			c := guest.New(kind, 100)
			change(c, v)
			_, encoded := c.Encode()
			if _, updated := guest.Update("memory: 64\n", c); (updated == nil) != (encoded == nil) {
				t.Errorf("%q: Update: %v, but Encode: %v", v, updated, encoded)
			}
			return encoded
		}
	}
	ofUsers := func(change func(*user.Config, string)) func(string) error {
		return func(v string) error {
			_, err := user.Edit("user:joe@pve:1:0:\n", func(c *user.Config) error { change(c, v); return nil })
			return err
		}
	}
	for name, write := range map[string]func(string) error{
		"guest setting": ofGuest(layout.QEMU, func(c *guest.Config, v string) { c.Main.Set("ciuser", v) }),
		"guest key":     ofGuest(layout.QEMU, func(c *guest.Config, v string) { c.Main.Set(v, "1") }),
		"pending":       ofGuest(layout.QEMU, func(c *guest.Config, v string) { c.Pending.Set("ciuser", v) }),
		"snapshot name": ofGuest(layout.QEMU, func(c *guest.Config, v string) { c.Snapshots[v] = guest.NewSection() }),
		"raw setting":   ofGuest(layout.LXC, func(c *guest.Config, v string) { c.Main.Raw = []guest.Raw{{Key: "lxc.init.cwd", Value: v}} }),
		"setting":       func(v string) error { return settings.Parse("").Set("email_from", v) },
		"section value": func(v string) error { return section.ParseDocument("dir: a\n", "").Set("a", "path", v) },
		"section key":   func(v string) error { return section.ParseDocument("dir: a\n", "").Set("a", v, "1") },
		"section ID":    func(v string) error { return section.ParseDocument("", "").Add("dir", v) },
		"firewall":      func(v string) error { _, err := firewall.Parse(firewall.Guest, "", "").Add("aliases", v); return err },
		"user":          ofUsers(func(c *user.Config, v string) { c.Users["joe@pve"].Email = v }),
		"grant":         ofUsers(func(c *user.Config, v string) { c.Node("/"+v, true).Grant("joe@pve", "NoAccess", true) }),
		"interface": func(v string) error {
			f := interfaces.File{Interfaces: map[string]*interfaces.Interface{"eth0": {Type: "eth", Families: []string{"inet"}, Set: map[string]string{"gateway": v}}}}
			_, err := f.Encode()
			return err
		},
	} {
		if err := write("plain"); err != nil {
			t.Errorf("%s: an ordinary value: %v", name, err)
		}
		for _, value := range []string{"x\nargs: -x", "x\rargs: -x", "x\n", "x\x00y"} {
			if err := write(value); !errors.As(err, new(*text.ValueError)) {
				t.Errorf("%s: %q: got %v, want a refusal", name, value, err)
			}
		}
	}
}

func TestFreeTextOfAGuestIsReadBackAsItWasSet(t *testing.T) {
	for _, value := range []string{`"a"`, `"/bin/sh" "-c"`, `a: b`, `#a`, `[a]`, `%0A`} {
		c := guest.New(layout.LXC, 100)
		c.Main.Set("entrypoint", value)
		c.Main.Set("description", value+"\n"+value)
		written, err := guest.Update("", c)
		read, _ := guest.Parse(layout.LXC, 100, written)
		if got := read.Main.Get("entrypoint"); err != nil || got != value || read.Main.Get("description") != value+"\n"+value {
			t.Errorf("%q is read back as %q from %q (%v)", value, got, written, err)
		}
	}
}
