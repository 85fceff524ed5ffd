package format

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// clean has a file of each grammar.
var clean = map[string]string{
	"nodes/n1/qemu-server/100.conf": "memory: 2048\ncores: 2\n\n[PENDING]\ncores: 4\n",
	"nodes/n1/lxc/101.conf":         "hostname: web\nmemory: 512\nlxc.cap.drop: mknod\n",
	"storage.cfg":                   "dir: local\n\tpath /var/lib/vz\n\tcontent iso,backup\n\nnfs: nas\n\tpath /mnt/pve/nas\n\tserver 192.0.2.5\n\texport /srv\n",
	"ha/resources.cfg":              "vm: 100\n\tstate started\n\nct: 101\n\tstate ignored\n",
	"ha/rules.cfg":                  "node-affinity: first\n\tresources vm:100\n\tnodes n1:2,n2\n",
	"jobs.cfg":                      "vzdump: nightly\n\tschedule 02:30\n\tstorage nas\n",
	"domains.cfg":                   "pam: pam\n\tcomment Linux\n",
	"replication.cfg":               "local: 100-0\n\ttarget n2\n",
	"mapping/pci.cfg":               "gpu\n\tmap id=10de:1eb8,node=n1,path=0000:01:00.0\n",
	"datacenter.cfg":                "keyboard: de\nmac_prefix: BC:24:11\n",
	"nodes/n1/config":               "wakeonlan: BC:24:11:00:00:01\n",
	"firewall/cluster.fw":           "[OPTIONS]\nenable: 1\n\n[RULES]\nIN SSH(ACCEPT) -source 192.0.2.0/24\n",
	"user.cfg":                      "user:joe@pve:1:0:Joe:::::\ngroup:admins:joe@pve:the team:\nacl:1:/vms:@admins:PVEAuditor:\n",
	"corosync.conf":                 "totem {\n  cluster_name: lab\n  version: 2\n}\n",
	"power/100":                     "running\n",
}

// meaning is what the agents take a file for, whatever it looks like.
func meaning(path, content string) string {
	if g, ok := layout.GuestOf(path); ok {
		c, problems := guest.Parse(g.Kind, g.VMID, content)
		return c.Text() + fmt.Sprint(problems)
	}
	if d, ok := Sectioned(path); ok {
		var all strings.Builder
		for _, s := range section.Parse(d, path, content, true).Sections {
			fmt.Fprintln(&all, s.Type, s.ID, s.Values)
		}
		for _, s := range section.ParseDocument(content, d.Bare).Sections {
			fmt.Fprintln(&all, s.Type, s.ID)
			for _, e := range s.Entries {
				fmt.Fprintln(&all, e.Key, e.Value)
			}
		}
		return all.String()
	}
	if scope, ok := firewall.ScopeOf(path); ok {
		d := firewall.Parse(scope, path, content)
		return fmt.Sprint(d.Options[0].Name, d.Options[0].Value, d.Rules[0].String(), d.Problems)
	}
	switch path {
	case "user.cfg":
		return user.Write(user.Parse(content))
	case "corosync.conf":
		root, err := corosync.Parse(content)
		if err != nil {
			return err.Error()
		}
		return corosync.Format(root)
	case "power/100":
		return PowerState(content)
	}
	var all strings.Builder
	for _, s := range settings.Parse(content).Settings() {
		fmt.Fprintln(&all, s.Key, s.Value)
	}
	return all.String()
}

// TestFilesMeanTheSameHoweverTheyAreSaved has the ways in which editors, web
// pages and hasty people write what is clear all the same.
func TestFilesMeanTheSameHoweverTheyAreSaved(t *testing.T) {
	key := regexp.MustCompile(`(?m)^\s*[a-z]+[: ]`)
	sectioned := func(path string) bool { _, ok := Sectioned(path); return ok }
	for way, write := range map[string]func(path, content string) string{
		"byte-order mark":     func(_, c string) string { return "\ufeff" + c },
		"joined with marks":   func(_, c string) string { return "\ufeff" + strings.ReplaceAll(c, "\n\n", "\n\n\ufeff") },
		"CRLF":                func(_, c string) string { return strings.ReplaceAll(c, "\n", "\r\n") },
		"CRLF made CRLF":      func(_, c string) string { return strings.ReplaceAll(c, "\n", "\r\r\n") },
		"blank lines after":   func(_, c string) string { return c + "\n  \n\n" },
		"blanks at line ends": func(_, c string) string { return strings.ReplaceAll(c, "\n", " \t\n") },
		"capitals": func(path, c string) string {
			if path == "corosync.conf" {
				return c
			}
			return key.ReplaceAllStringFunc(c, func(k string) string { return strings.ToUpper(k[:2]) + k[2:] })
		},
		"a blank in front": func(path, c string) string {
			if strings.HasPrefix(path, "mapping/") { // there the blank is what tells a property
				return c
			}
			return " " + c
		},
		"no-break spaces": func(path, c string) string {
			if path == "user.cfg" || path == "corosync.conf" || path == "power/100" {
				return c
			}
			if sectioned(path) {
				return strings.ReplaceAll(c, "\t", "\u00a0\u00a0")
			}
			return strings.ReplaceAll(c, ": ", ":\u00a0")
		},
	} {
		for path, content := range clean {
			written := write(path, content)
			if refused, _ := Check(path, []byte(written)); len(refused) > 0 {
				t.Errorf("%s, %s: refused: %v", path, way, refused)
			}
			if got, want := meaning(path, written), meaning(path, content); got != want {
				t.Errorf("%s, %s: means\n%s\nwant\n%s", path, way, got, want)
			}
		}
	}
}

func TestWhatIsNoTextIsRefusedByItsName(t *testing.T) {
	wide := func(c string) string {
		var b strings.Builder
		for _, r := range c {
			b.Write([]byte{byte(r), 0})
		}
		return b.String()
	}
	for cause, write := range map[string]func(string) string{
		"saved as UTF-16":      func(c string) string { return "\xff\xfe" + wide(c) },
		"saved as UTF-16 with": wide,
		"CR alone":             func(c string) string { return strings.ReplaceAll(c, "\n", "\r") },
		"NUL":                  func(c string) string { return c + "a long line with\x00in it\n" },
	} {
		for path, content := range clean {
			refused, _ := Check(path, []byte(write(content+content)))
			if len(refused) != 1 || refused[0].File != path || refused[0].Line == 0 || !strings.Contains(refused[0].Message, cause) {
				t.Errorf("%s: %v; want that it says %q and no more", path, refused, cause)
			}
			if c := NewChecker(path); c.Write([]byte(write(content+content))) == nil {
				t.Errorf("%s, %s: the write itself is accepted", path, cause)
			}
		}
	}
	if _, warnings := Check("domains.cfg", []byte("pam: pam\n\tdefault 1\n\tcomment f\xfcr alle\n")); len(warnings) != 1 || warnings[0].Line != 3 {
		t.Errorf("letters of a code page: %v", warnings)
	}
}

// TestAnEditKeepsWhatPeopleWrote changes one value in files that are written in
// another way than by our own tools.
func TestAnEditKeepsWhatPeopleWrote(t *testing.T) {
	c, _ := guest.Parse(layout.QEMU, 100, "\ufeff# mine\r\n Memory: 512\r\nCores: 2\r\n")
	c.Main.Set("cores", "4")
	if got, err := guest.Update("\ufeff# mine\r\n Memory: 512\r\nCores: 2\r\n", c); err != nil || got != "# mine\r\n Memory: 512\r\ncores: 4\r\n" {
		t.Errorf("a guest: %q", got)
	}
	d := section.ParseDocument("\ufeffDir: a\r\n\tPath /a\r\n  \r\nnfs: b\r\n\tserver x\r\n", "")
	if err := d.Set("a", "path", "/b"); err != nil || d.String() != "Dir: a\r\n\tpath /b\n  \r\nnfs: b\r\n\tserver x\r\n" {
		t.Errorf("a storage: %q, %v", d.String(), err)
	}
	s := settings.Parse("\ufeffKeyboard: de\r\nfoo: 1\r\n")
	if s.Set("keyboard", "fr"); s.String() != "keyboard: fr\r\nfoo: 1\r\n" {
		t.Errorf("settings: %q", s.String())
	}
}
