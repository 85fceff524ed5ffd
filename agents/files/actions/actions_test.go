package actions

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/agents/treesync"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

const (
	vm      = "nodes/n1/qemu-server/100.conf"
	gone    = "\x00"
	snapped = "memory: 32\nparent: one\n\n[one]\nmemory: 32\nsnaptime: 1\n"
)

// A mount is a tree with its journal.
type mount struct {
	fstest.MapFS
	edits []journal.Edit
	last  uint64
	login string // of the next commits
}

func newMount() *mount { return &mount{MapFS: fstest.MapFS{}} }

func (m *mount) ReadFile(name string) ([]byte, error) {
	if after, upTo, ok := journal.ParseEditsName(strings.TrimPrefix(name, journal.Dir+"/")); ok {
		return json.Marshal(slices.DeleteFunc(slices.Clone(m.edits), func(e journal.Edit) bool { return e.Index <= after || e.Index > upTo }))
	}
	if name == journal.AtDir+"/"+journal.SpanName {
		return json.Marshal(journal.Span{Last: m.last})
	}
	return m.MapFS.ReadFile(name)
}

// save commits pairs of path and text; several are a transaction.
func (m *mount) save(user string, pairs ...string) uint64 {
	m.last++
	for seq := range len(pairs) / 2 {
		name, text := pairs[2*seq], pairs[2*seq+1]
		e := journal.Edit{Index: m.last, Seq: seq, Path: name, Kind: journal.Created, User: user, Login: m.login, Node: "n1", Transaction: len(pairs) > 2}
		if old := m.MapFS[name]; old != nil {
			e.Kind, m.MapFS[journal.Dir+"/"+journal.ContentName(m.last, seq, false)] = journal.Modified, old
		}
		m.MapFS[name] = &fstest.MapFile{Data: []byte(text)}
		m.MapFS[journal.Dir+"/"+journal.ContentName(m.last, seq, true)] = m.MapFS[name]
		if text == gone {
			e.Kind = journal.Removed
			delete(m.MapFS, name)
		}
		m.edits = append(m.edits, e)
	}
	return m.last
}

// task runs a task on VM 100.
func (m *mount) task(kind, user string, do func()) {
	name := fmt.Sprintf("nodes/n1/tasks/UPID:n1:%08X:00000001:6B3052D0:%s:100:%s:", m.last, kind, user)
	m.save("root", name, "type: "+kind+"\n")
	do()
	m.save("root", name, "type: "+kind+"\nstatus: OK\n")
}

func (m *mount) open(t *testing.T) *Log {
	t.Helper()
	l, err := Open(m)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (m *mount) log(t *testing.T) (lines []string) {
	t.Helper()
	for a, err := range m.open(t).Newest(t.Context(), 0, func(string) bool { return true }) {
		if err != nil {
			t.Fatal(err)
		}
		line := strings.Join(strings.Fields(a.User+" "+a.Login+" "+a.Task), " ")
		for _, f := range a.Files {
			line += " " + f.Kind() + ":" + strings.TrimPrefix(f.Path, "nodes/n1/qemu-server/")
		}
		lines = append(lines, fmt.Sprint(line, " ", a.Commits))
	}
	slices.Reverse(lines)
	return lines
}

func TestOneEntryForEachAction(t *testing.T) {
	m := newMount()
	m.last = blockSize - 3 // the first action reaches into the next block
	const filled = "net0: virtio=BC:24:11:00:00:01\nscsi0: local:100/vm-100-disk-0.raw,size=1G\n"
	m.save("ann@pve", vm, "net0: virtio\nscsi0: local:1\n")
	m.task("qmconfig", "root@pam", func() {
		m.save("root", vm, filled)
		m.save("root", "priv/inventory/100", "{}")
	})
	m.task("vzdump", "root@pam", func() {
		m.save("root", vm, "lock: backup\n"+filled)
		m.save("root", vm, filled)
	})
	m.task("vncproxy", "root@pam", func() { m.save("root", vm, "name: a\n"+filled) })
	m.save("root", vm, "name: b\n"+filled)
	m.save("bob@pve", vm, "name: b\n")
	m.save("root", vm, "name: b\nunused0: local:100/vm-100-disk-0.raw\n")
	m.save("root", vm, "name: b\n")
	m.task("qmsnapshot", "ann@pve!ci", func() {
		m.save("ann@pve!ci", vm, "lock: snapshot\nname: b\n\n[one]\nsnapstate: prepare\n")
		m.save("bob@pve", "storage.cfg", "dir: a\n\tpath /a\n")
		m.save("ann@pve!ci", vm, "name: b\nparent: one\n\n[one]\n")
	})
	m.task("qmstart", "ann@pve", func() {
		m.save("ann@pve", "power/100", "running\n")
		m.save("root", ".holders/100", "n1")
	})
	m.task("qmigrate", "ann@pve", func() {
		m.task("qmtunnel", "root@pam", func() { m.save("root", vm, "name: c\n") })
	})
	m.save("root", "priv/storage/b.pw", "secret")
	m.save("root", "storage.cfg", "dir: a\n\tpath /a\n\ncifs: b\n")
	m.save("root", "priv/storage/c.pw", "secret")
	m.save("root", "user.cfg", "pool:p::100::\n", "datacenter.cfg", "keyboard: de\n")
	m.task("qmdestroy", "root@pam", func() {
		m.save("root", "datacenter.cfg", "keyboard: fr\n")
		m.save("root", "user.cfg", "pool:p::::\n")
		m.save("root", vm, gone)
		m.save("root", "power/100", gone)
	})
	want := []string{
		"ann@pve created:100.conf 2",
		"root@pam modified:100.conf 1",
		"root@pam modified:100.conf 1",
		"bob@pve modified:100.conf 2",
		"root@pam modified:100.conf 1",
		"ann@pve!ci qmsnapshot modified:100.conf 2",
		"bob@pve created:storage.cfg 1",
		"ann@pve qmstart created:power/100 1",
		"ann@pve qmigrate modified:100.conf 1",
		"root@pam created:priv/storage/b.pw modified:storage.cfg 2",
		"root@pam created:priv/storage/c.pw 1",
		"root@pam created:datacenter.cfg created:user.cfg 1",
		"root@pam modified:datacenter.cfg 1",
		"root@pam qmdestroy removed:100.conf removed:power/100 modified:user.cfg 3",
	}
	if got := m.log(t); !slices.Equal(got, want) {
		t.Errorf("the log is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestPeopleWithSudoAreToldApart(t *testing.T) {
	m := newMount()
	as := func(login string, pairs ...string) {
		m.login = login
		m.save("root", pairs...)
	}
	as("ann", vm, "net0: virtio\n")
	as("", vm, "net0: virtio=BC:24:11:00:00:01\n")
	as("", "nodes/n1/maintenance.json", "{}")
	as("bob", vm, "net0: virtio=BC:24:11:00:00:01\nunused0: local:100/vm-100-disk-0.raw\n")
	const start = "nodes/n1/tasks/UPID:n1:00000001:00000001:6B3052D0:qmstart:100:root@pam:"
	as("", start, "type: qmstart\n# login: ann\n")
	as("", "power/100", "running\n")
	as("bob", "power/100", "stopped\n")
	want := []string{
		"root@pam ann created:100.conf 2",
		"root@pam bob modified:100.conf 1",
		"root@pam ann qmstart created:power/100 1",
		"root@pam bob modified:power/100 1",
	}
	if got := m.log(t); !slices.Equal(got, want) {
		t.Errorf("the log is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestUndoRevertsOneChange(t *testing.T) {
	const (
		a, b, c = "dir: a\n\tpath /a\n", "\ndir: b\n\tpath /b\n", "\ndir: c\n\tpath /c\n"
		fw      = "firewall/cluster.fw"
		disk    = "scsi0: local:100/vm-100-disk-0.raw,size=1G\n"
		unused  = "unused0: local:100/vm-100-disk-0.raw\n"
	)
	for name, c := range map[string]struct{ path, before, after, now, want, refusal string }{
		"other lines stay":          {path: "notes", before: "1\n2\n3\n", after: "1\nx\n3\n", now: "0\n1\nx\ny\n", want: "0\n1\n2\ny\n"},
		"the same line":             {path: "notes", before: "1\n2\n", after: "1\nx\n", now: "1\ny\n", refusal: "line 2"},
		"an overlap":                {path: "notes", before: "1\n4\n", after: "1\n2\n3\n4\n", now: "1\n2\ny\n4\n", refusal: "line 3"},
		"undone already":            {path: "notes", before: "1\n2\n3\n", after: "x\n2\n3\n", now: "1\n2\ny\n", want: "1\n2\ny\n"},
		"a new file":                {path: "notes", before: gone, after: "1\n", now: "1\n", want: gone},
		"a removed file":            {path: "notes", before: "1\n", after: gone, now: gone, want: "1\n"},
		"a file that is back":       {path: "notes", before: "1\n", after: gone, now: "2\n", refusal: "created again"},
		"a new section":             {path: "storage.cfg", before: a, after: a + b, now: a + b + c, want: a + c},
		"a section that has grown":  {path: "storage.cfg", before: a, after: a + b, now: a + b + "\tshared 1\n", refusal: "section 'b'"},
		"a key set again elsewhere": {path: "storage.cfg", before: a + "\tshared 1\n", after: a, now: "dir: a\n\tshared 0\n\tpath /a\n", refusal: "'shared'"},
		"keys in another order":     {path: "storage.cfg", before: a, after: a + "\tshared 1\n", now: "dir: a\n\tshared 1\n\tpath /x\n", want: "dir: a\n\tpath /x\n"},
		"an IP set that has grown":  {path: fw, before: "[IPSET a]\n", after: "[IPSET a]\n[IPSET b]\n", now: "[IPSET a]\n[IPSET b]\n10.0.0.1\n", refusal: "changed again"},
		"a later snapshot stays":    {path: vm, before: "memory: 16\n", after: "memory: 32\n", now: snapped, want: strings.Replace(snapped, "32", "16", 1)},
		"no lock comes back":        {path: vm, before: "lock: backup\nmemory: 16\n", after: "lock: backup\nmemory: 32\n", now: "cores: 2\nmemory: 32\n", want: "cores: 2\nmemory: 16\n"},
		"a later template":          {path: vm, before: gone, after: disk, now: "scsi0: local:100/base-100-disk-0.raw,size=1G\ntemplate: 1\n", refusal: "linked clones"},
		"a locked guest":            {path: vm, before: "memory: 16\n", after: "memory: 32\n", now: "lock: backup\nmemory: 32\n", refusal: "locked"},
		"the same key":              {path: vm, before: "memory: 16\n", after: "memory: 32\n", now: "memory: 64\n", refusal: "changed again"},
		"a new password":            {path: vm, before: "memory: 16\n", after: "cipassword: $5$x\nmemory: 16\n", now: "cipassword: $5$x\nmemory: 32\n", want: "memory: 32\n"},
		"a new guest":               {path: vm, before: gone, after: "memory: 32\n", now: "memory: 32\n", want: gone},
		"a new guest, edited":       {path: vm, before: gone, after: "memory: 32\n", now: "memory: 64\n", refusal: "changed again"},
		"a new guest's snapshot":    {path: vm, before: gone, after: "memory: 32\n", now: snapped, refusal: "snapshots"},
		"a removed, locked guest":   {path: vm, before: "lock: backup\n" + snapped, after: gone, now: gone, want: snapped},
		"a guest without its disk":  {path: vm, before: disk, after: gone, now: gone, refusal: "not in the trash"},
		"a deleted disk":            {path: vm, before: disk, after: "", now: "", refusal: "not in the trash"},
		"a deleted unused disk":     {path: vm, before: unused, after: "", now: "", refusal: "not in the trash"},
		"a detached disk":           {path: vm, before: disk, after: unused, now: unused, want: disk},
		"a first start":             {path: "power/100", before: gone, after: "running\n", now: "running\n", want: "stopped\n"},
		"a member":                  {path: "corosync.conf", before: "1\n", after: "2\n", now: "2\n", refusal: "pvecm"},
	} {
		m := newMount()
		if c.before != gone {
			m.save("ann@pve", c.path, c.before)
		}
		id := m.save("bob@pve", c.path, c.after)
		if c.now != c.after {
			m.save("cy@pve", c.path, c.now)
		}
		got, err := m.undo(t, id)
		if _, ok := errors.AsType[*UndoError](err); c.refusal != "" && (!ok || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got %q and %v, want a refusal with %q", name, got, err, c.refusal)
		} else if c.refusal == "" && (err != nil || got[c.path] != c.want && (c.want != c.now || len(got) > 0)) {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, c.want)
		}
	}
}

func (m *mount) undo(t *testing.T, id uint64) (map[string]string, error) {
	t.Helper()
	l := m.open(t)
	a, err := l.Find(id)
	if a == nil {
		t.Fatalf("change %d is not found: %v", id, err)
	}
	changes, err := l.Undo(a)
	texts := map[string]string{}
	for name, content := range treesync.Batch(changes) {
		if texts[name] = string(content); content == nil {
			texts[name] = gone
		}
	}
	return texts, err
}

func TestUndoOfSeveralFilesAndOfTasks(t *testing.T) {
	m := newMount()
	m.save("root", vm, "memory: 16\n")
	both := m.save("root", vm, "memory: 32\n", "notes", "a\n")
	var snapshot uint64
	m.task("qmsnapshot", "root@pam", func() { snapshot = m.save("root", vm, snapped) })
	want := map[string]string{vm: strings.Replace(snapped, "32", "16", 1), "notes": gone}
	if got, err := m.undo(t, both); err != nil || !maps.Equal(got, want) {
		t.Errorf("the undo of a transaction is %q (%v), want %q", got, err, want)
	}
	if got, err := m.undo(t, snapshot); err == nil || !strings.Contains(err.Error(), "delete the snapshot") {
		t.Errorf("the undo of a snapshot is %q (%v), want a refusal", got, err)
	}
	created := m.save("root", "nodes/n1/lxc/101.conf", "memory: 16\n", "power/101", "running\n")
	if got, err := m.undo(t, created); err == nil || !strings.Contains(err.Error(), "stop it first") {
		t.Errorf("the undo of a guest that runs is %q (%v), want a refusal", got, err)
	}
	created = m.save("root", "nodes/n1/lxc/102.conf", "memory: 16\n")
	m.save("root", holding.Path(102), string(holding.Record{Node: "n1", Kind: layout.LXC}.Format(nil)))
	if got, err := m.undo(t, created); err == nil || !strings.Contains(err.Error(), "stop it first") {
		t.Errorf("the undo of a guest that runs without a power file is %q (%v), want a refusal", got, err)
	}
	if _, err := Open(fstest.MapFS{}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a tree without a journal gives %v", err)
	}
}

func TestUndoNeverQueuesAnOrderAgain(t *testing.T) {
	const file, started = "ha/resources.cfg", "vm: 100\n\tstate started\n"
	m := newMount()
	m.save("root", file, started)
	migration := m.save("ann@pve", OrdersFile, "migrate vm:100 n2\n")
	stop := m.save("ann@pve", OrdersFile, "migrate vm:100 n2\nstop vm:100 60\n")
	m.save("root", file, "vm: 100\n\tstate stopped\n")
	m.save("root", OrdersFile, "")
	if got, err := m.undo(t, stop); err != nil || !maps.Equal(got, map[string]string{file: started}) {
		t.Errorf("the undo of a stop is %q (%v), want only the earlier state", got, err)
	}
	if got, err := m.undo(t, migration); err == nil || !strings.Contains(err.Error(), "opposite order") {
		t.Errorf("the undo of a migration is %q (%v), want a refusal", got, err)
	}
}

func TestUndoGivesNoRightToANewUserOfTheSameName(t *testing.T) {
	const account, admin = "user:max@pve:1:0::::::\n", "acl:1:/:max@pve:Administrator:\n"
	const revokedAt = 100
	for replacedAt, isRefused := range map[int]bool{revokedAt - 1: false, revokedAt + 1: true} {
		m := newMount()
		m.save("ann@pve", "user.cfg", account+admin)
		revoked := m.save("bob@pve", "user.cfg", account)
		m.edits[len(m.edits)-1].Time = revokedAt
		m.MapFS[kept.AccessFile] = &fstest.MapFile{Data: fmt.Appendf(nil, `{"records":[{"object":"user:max@pve","deleted":%d,"replaced":%[1]d}]}`, replacedAt)}
		got, err := m.undo(t, revoked)
		if isRefused && (err == nil || !strings.Contains(err.Error(), "'max@pve' was given to another user")) {
			t.Errorf("with a newer user, got %q and %v, want a refusal", got, err)
		} else if !isRefused && got["user.cfg"] != account+admin {
			t.Errorf("with the same user, got %q and %v, want the permission", got, err)
		}
	}
}

func TestAnOldVersionKeepsThePresentState(t *testing.T) {
	got := KeepState(view.New(fstest.MapFS{}), vm, "lock: backup\nmemory: 16\nparent: old\n\n[old]\nmemory: 16\n", snapped)
	if want := strings.Replace(snapped, "32", "16", 1); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
