package wiring

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"etcpve/agents/files"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// editors are the built-in roles. Whoever has one here has it on everything.
var editors = []string{"Administrator", "NoAccess", "PVEAdmin", "PVEAuditor", "PVEDatastoreAdmin", "PVEDatastoreUser", "PVEMappingAdmin", "PVEMappingUser", "PVEPoolAdmin",
	"PVEPoolUser", "PVESDNAdmin", "PVESDNUser", "PVESysAdmin", "PVETemplateUser", "PVEUserAdmin", "PVEVMAdmin", "PVEVMUser"}

// firstUID is the number of the first editor on the mounted files. They need no accounts.
const firstUID = 20000

// as does something to files as a user of the node.
func as(uid int, do func() error) (err error) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread() // for good: the thread ends with the user
		if err = syscall.Setfsgid(firstUID); err == nil {
			err = syscall.Setfsuid(uid)
		}
		if err == nil {
			err = do()
		}
	}()
	<-ended
	return err
}

// judged runs the agent by which users work on the mounted files.
func (d *desk) judged(accounts files.Accounts) {
	d.Helper()
	for dir := d.tree; dir.Dir() != "/tmp" && dir.Dir() != "/"; dir = pvefs.At(filepath.Dir(dir.Dir())) { // the test's own are for root
		if info, err := os.Stat(dir.Dir()); err == nil && dir.Dir() != d.tree.Dir() {
			d.must(os.Chmod(dir.Dir(), info.Mode().Perm()|0o011))
		}
	}
	ctx, end := context.WithCancel(context.Background())
	var work sync.WaitGroup
	judge := env{Tree: d.tree, Node: "n1", Run: d.run}.newUsers(accounts, slog.New(slog.DiscardHandler))
	work.Go(func() {
		if err := judge.Run(ctx); err != nil {
			d.Error(err)
		}
	})
	d.Cleanup(func() { end(); work.Wait() })
}

// byMount returns who reads a file on the mounted files, and who gives it another text.
func (d *desk) byMount(name, before, after string) (read, change string) {
	d.Helper()
	var readers, writers []string
	for i, role := range editors {
		short, file := strings.TrimPrefix(role, "PVE"), d.tree.Path(name)
		if as(firstUID+i, func() error { _, err := os.ReadFile(file); return err }) == nil {
			readers = append(readers, short)
		}
		if as(firstUID+i, func() error { return os.WriteFile(file, []byte(after), 0o600) }) != nil {
			continue
		}
		if now := d.people.Read(name); now != after {
			d.Errorf("%s saves %s, which says %q", role, name, now)
		}
		writers = append(writers, short)
		d.people.Put(name, before)
	}
	return strings.Join(readers, " "), strings.Join(writers, " ")
}

// TestWhichRoleReadsAndChangesWhichFile through the API, and in a shell on the mounted files.
// PVE is left out in front of names.
func TestWhichRoleReadsAndChangesWhichFile(t *testing.T) {
	d := newDesk(t)
	var people, secrets strings.Builder
	people.WriteString(d.people.Read("user.cfg"))
	secrets.WriteString(d.people.Read("priv/token.cfg"))
	for _, role := range editors {
		if _, ok := user.Builtin(role); !ok {
			t.Fatalf("%s is no role", role)
		}
		fmt.Fprintf(&people, "user:%s@pam:1:0:\nacl:1:/:%[1]s@pam:%[1]s:\nuser:%[1]s@pve:1:0:\ntoken:%[1]s@pve!ci:0:0:\nacl:1:/:%[1]s@pve:%[1]s:\n", role)
		fmt.Fprintf(&secrets, "%s@pve!ci 3-3\n", role)
	}
	d.people.Put("user.cfg", people.String())
	d.people.Put("priv/token.cfg", secrets.String())
	d.judged(func(context.Context, []string) (map[string]uint32, error) {
		accounts := map[string]uint32{}
		for i, role := range editors {
			accounts[role+"@pam"] = uint32(firstUID + i)
		}
		return accounts, nil
	})
	const guests, cluster = "Administrator Admin Auditor TemplateUser VMAdmin VMUser", "Administrator Admin Auditor SysAdmin"
	for _, c := range []struct{ path, before, after, read, change string }{
		{example, "memory: 256\n", "memory: 512\n", guests, "Administrator Admin VMAdmin"},
		{example, "ide2: none,media=cdrom\n", "", guests, "Administrator Admin VMAdmin VMUser"},
		{"nodes/n1/lxc/101.conf", "arch: amd64\nmemory: 256\n", "arch: amd64\nmemory: 512\n", guests, "Administrator Admin VMAdmin"},
		{"power/100", "running\n", "stopped\n", guests, "Administrator Admin VMAdmin VMUser"},
		{"firewall/100.fw", "[OPTIONS]\nenable: 0\n", "[OPTIONS]\nenable: 1\n", guests, "Administrator Admin VMAdmin"},
		{"firewall/cluster.fw", "[OPTIONS]\nenable: 0\n", "[OPTIONS]\nenable: 0\npolicy_in: DROP\n", cluster, "Administrator"},
		{"storage.cfg", "dir: one\n\tpath /one\n\tcontent iso\n", "dir: one\n\tpath /one\n\tcontent vztmpl\n", "Administrator Admin Auditor DatastoreAdmin DatastoreUser", "Administrator Admin DatastoreAdmin"},
		{"datacenter.cfg", "keyboard: de\n", "keyboard: fr\n", cluster, "Administrator"},
		{"domains.cfg", "pve: pve\n\tcomment a\n", "pve: pve\n\tcomment b\n", cluster, "Administrator"},
		{"jobs.cfg", "vzdump: one\n\tschedule 1:00\n\tall 1\n", "vzdump: one\n\tschedule 2:00\n\tall 1\n", cluster, "Administrator"},
		{"user.cfg", people.String(), people.String() + "group:more:::\n", cluster, "Administrator"},
		{"priv/token.cfg", secrets.String(), secrets.String() + "x@pve!y 1-1\n", "", ""},
	} {
		d.people.Put(c.path, c.before)
		var read, change []string
		for _, role := range editors {
			who, short := "Authorization: PVEAPIToken="+role+"@pve!ci=3-3", strings.TrimPrefix(role, "PVE")
			if status, _ := d.use(who, "GET file", "path", c.path); status == http.StatusOK {
				read = append(read, short)
			}
			var now sheet
			d.get(&now, d.administrator(), "GET file", "path", c.path)
			switch status, body := d.use(who, "POST file", "path", c.path, "digest", now.Digest, "text", c.after); status {
			case http.StatusOK:
				change = append(change, short)
				d.people.Put(c.path, c.before)
			case http.StatusForbidden:
			default:
				t.Errorf("%s changes %s: %d %s", role, c.path, status, body)
			}
		}
		var r, w string
		d.await("the same rights on the mounted "+c.path, func() bool {
			r, w = d.byMount(c.path, c.before, c.after)
			return r == c.read && w == c.change
		})
		if r, w := strings.Join(read, " "), strings.Join(change, " "); r != c.read || w != c.change {
			t.Errorf("%s is read by\n%q, want\n%q, and changed by\n%q, want\n%q", c.path, r, c.read, w, c.change)
		}
	}
}
