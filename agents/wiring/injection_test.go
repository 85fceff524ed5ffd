package wiring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/fixtures/system"
)

// injections are appended to a valid value. Each would add a key, section, field or file called
// "injected" if it were written as it came.
var injections = []string{
	"\ninjected: 1 #", "\rinjected: 1", "\n\n[injected]\n#", "\n\tinjected 1", "%0Ainjected: 1",
	",injected=1", ":injected:1", " -injected 1", "/../../injected", "/../../../../injected",
}

var injectedLine = regexp.MustCompile(`(?m)(^|\r)\s*\[?injected`)

// sampleValues are valid values by the name of a parameter. Others are found among sampleCandidates.
var sampleValues = map[string]string{
	"node": "n1", "newid": "200", "storage": "own", "snapname": "snap", "pool": "lab", "poolid": "lab", "userid": "joe@pve", "tokenid": "ci",
	"groupid": "staff", "roleid": "Few", "roles": "Few", "sid": "vm:100", "pos": "0", "size": "+1M", "disk": "scsi0", "idlist": "scsi0",
	"volume": "own:100/vm-100-disk-0.raw", "ostemplate": "own:vztmpl/a.tar", "filename": "vm-100-disk-9.raw", "schedule": "1:00",
	"action": "ACCEPT", "cidr": "192.0.2.0/24", "mp": "/m", "file": "own:0.001", "bridge": "vmbr0", "target-endpoint": "apitoken=a,host=127.0.0.1,port=1",
}

var sampleCandidates = []string{"sample", "1", "100", "own:0.001", "own:snippets/a", "192.0.2.1", "192.0.2.1/24", "2001:db8::1", "a@example.org", "/sample", "a sample", "A=b"}

// sampleOf returns a value that a rule accepts, if it finds one.
func sampleOf(name string, rule *schema.Property) string {
	if value, ok := sampleValues[name]; ok && rule.Check(value) == nil {
		return value
	}
	if len(rule.Enum) > 0 {
		return rule.Enum[0]
	}
	if keys := rule.Format.Keys; keys != nil {
		return keys.Print(requiredSamples(keys))
	}
	if i := slices.IndexFunc(sampleCandidates, func(v string) bool { return rule.Check(v) == nil }); i >= 0 {
		return sampleCandidates[i]
	}
	return "sample"
}

func requiredSamples(keys schema.Keys) schema.Values {
	values := schema.Values{}
	for name, rule := range keys {
		if !rule.Optional && rule.Alias == "" {
			values[name] = sampleOf(name, rule)
		}
	}
	return values
}

// hostileValues are the injections into a parameter and into each part of its property string.
func hostileValues(name string, rule *schema.Property, valid string) (all []string) {
	if _, n, numbered := guest.Series(name); numbered && n > 1 || rule.Type != "string" && rule.Type != "array" && rule.Type != "" {
		return nil
	}
	starts := []string{valid}
	for _, part := range slices.Sorted(maps.Keys(rule.Format.Keys)) {
		if p := rule.Format.Keys[part]; p.Type == "string" && p.Enum == nil {
			others := requiredSamples(rule.Format.Keys)
			delete(others, part)
			starts = append(starts, rule.Format.Keys.Print(others)+","+part+"="+sampleOf(part, p))
		}
	}
	for _, start := range starts {
		for _, injection := range injections {
			all = append(all, start+injection)
		}
	}
	return append(all, "../../injected", "../../../../injected")
}

// A sandbox is a node in a directory, which is put back after each request that has changed it.
type sandbox struct {
	*resttest.Tree
	root, store string
	files       map[string]string // of the tree and the storage
	tasks       map[string]task.Request
	changes     int
}

func newSandbox(t *testing.T) *sandbox {
	root := t.TempDir()
	deep := filepath.Join(root, "a/b/c/d") // what climbs out of the tree or the storage stays below root
	s := &sandbox{root: root, store: filepath.Join(deep, "own"), tasks: map[string]task.Request{}}
	for _, dir := range []string{"pve/power", "pve/.status", "pve/nodes/n1/lxc", "own/images/100", "own/images/101/subvol-101-disk-0.subvol", "own/template/cache"} {
		if err := os.MkdirAll(filepath.Join(deep, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s.Tree = resttest.In(t, filepath.Join(deep, "pve"))
	const vm, rules = "memory: 64\nscsi0: own:100/vm-100-disk-0.raw,size=4K\n", "[ALIASES]\nsample 192.0.2.1\n[IPSET sample]\n192.0.2.0/24\n[RULES]\nIN ACCEPT\n"
	for name, text := range map[string]string{
		".members":                      `{"nodename":"n1","version":0}`,
		"storage.cfg":                   "dir: local\n\tpath " + deep + "/local\n\tdisable\n\ndir: own\n\tpath " + s.store + "\n\tcontent images,rootdir,backup,vztmpl,snippets,iso\n",
		"nodes/n1/qemu-server/100.conf": vm + "\n[snap]\n" + vm,
		"nodes/n1/lxc/101.conf":         "rootfs: own:101/subvol-101-disk-0.subvol,size=0T\nunprivileged: 1\n",
		"firewall/100.fw":               rules, "firewall/101.fw": rules, "firewall/cluster.fw": rules + "[group sample]\nIN ACCEPT\n",
		"ha/resources.cfg":                    "",
		"../own/images/100/vm-100-disk-0.raw": strings.Repeat("\x00", 4096), "../own/template/cache/a.tar": strings.Repeat("\x00", 1024),
		"user.cfg": "user:joe@pve:1:0:\ntoken:joe@pve!ci:0:0:\nuser:admin@pve:1:0:\ngroup:staff:::\npool:lab::::\nrole:Few:VM.Audit:\nacl:1:/:admin@pve:Administrator:\n" +
			"acl:1:/vms:joe@pve:PVEVMAdmin:\nacl:1:/storage/own:joe@pve:PVEDatastoreUser:\nacl:1:/sdn:joe@pve:PVESDNUser:\nacl:1:/pool/lab:joe@pve:PVEPoolAdmin:\n",
	} {
		s.Put(name, text)
	}
	s.files = s.read()
	return s
}

// read returns the files of the tree and the storage by their paths, without those of tasks.
func (s *sandbox) read() map[string]string {
	files := map[string]string{}
	s.Must(filepath.WalkDir(s.root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil: // removed meanwhile
		case d.Name() == "injected":
			files[path] = ""
		case d.Name() == ".status" || d.Name() == "tasks" || d.Name() == "lock":
			return fs.SkipDir
		case d.Type().IsRegular():
			if info, err := d.Info(); err == nil && info.Size() > 1<<16 {
				files[path] = "(a volume)"
			} else if text, err := os.ReadFile(path); err == nil {
				files[path] = string(text)
			}
		}
		return nil
	}))
	return files
}

// inspect returns what is wrong with the files after a request, and puts them back.
func (s *sandbox) inspect() (wrong []string) {
	dir := s.Mount.Path(task.Dir("n1"))
	entries, err := os.ReadDir(dir)
	s.Must(err)
	for _, e := range entries {
		f := s.ended(e.Name())
		if _, known := s.tasks[f.Request.Type]; !known && f.Status != "" {
			s.tasks[f.Request.Type] = f.Request
		}
		if text, _ := os.ReadFile(filepath.Join(dir, e.Name())); injectedLine.Match(text) {
			wrong = append(wrong, "the task's file says\n"+string(text))
		}
		s.Must(os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	now := s.read()
	if !maps.Equal(now, s.files) {
		s.changes++
	}
	for path, text := range now {
		if before, had := s.files[path]; had && before == text {
			continue
		}
		name, _ := filepath.Rel(s.Mount.Dir(), path)
		_, unknown := format.Check(name, []byte(text))
		switch {
		case filepath.Base(path) == "injected":
			wrong = append(wrong, "it made "+name)
		case strings.HasSuffix(name, ".notes") || strings.HasSuffix(name, ".log"): // free text
		case injectedLine.MatchString(text), strings.Contains(fmt.Sprint(unknown), "injected"), name == "user.cfg" && strings.Contains(text, ":injected:"):
			wrong = append(wrong, name+" says\n"+text)
		}
		s.Must(os.RemoveAll(path))
	}
	for path, text := range s.files {
		if after, is := now[path]; !is || after != text {
			s.Must(os.MkdirAll(filepath.Dir(path), 0o755))
			s.Must(os.WriteFile(path, []byte(text), 0o640))
		}
	}
	return wrong
}

// ended waits for the end of a task. A request that was withdrawn has no status.
func (s *sandbox) ended(name string) task.File {
	for deadline := time.Now().Add(patience); ; time.Sleep(2 * time.Millisecond) {
		f, err := task.Named(s.Mount, "n1", name)
		if err != nil || f.Status != "" {
			return f
		}
		if time.Now().After(deadline) {
			s.Fatalf("task %s does not end", name)
		}
	}
}

// editsOnlyFiles are the methods that an administrator is tried on too. Others would change this machine.
var editsOnlyFiles = regexp.MustCompile(`^(PUT|POST) (/cluster/(options|firewall|ha/(resources|groups|rules)$|mapping|backup|qemu|notifications/(matchers|endpoints))|/access/(users|groups|roles|acl)|/pools|/nodes/\{node\}/(config|firewall))`)

// runsATask are the methods about guests whose tasks end without an agent that runs guests.
var runsATask = regexp.MustCompile(`^(POST|DELETE) /nodes/\{node\}/(vzdump|(qemu|lxc)/\{vmid\}(|/template|/move_[a-z]+|/snapshot/.*))$`)

// TestNoValueAddsAKeyASectionOrAFile sends line feeds, separators and "../" in every text parameter
// of every method as a user with few rights, and then in the files of all tasks that this caused.
func TestNoValueAddsAKeyASectionOrAFile(t *testing.T) {
	system.Test(t)
	if _, err := exec.LookPath("qemu-img"); err != nil || os.Getuid() != 0 {
		t.Skip("needs root and qemu-img")
	}
	s := newSandbox(t)
	run, err := os.MkdirTemp("", "pa")
	s.Must(err)
	t.Cleanup(func() { s.Must(os.RemoveAll(run)) })
	p := env{Tree: s.Mount, Node: "n1", Run: run, noKVM: true}
	runTasks(t, p)
	all, sent := p.methods(s.Who, slog.New(slog.DiscardHandler)), 0
	for i := range all {
		m := &all[i]
		if m.Do == nil && m.Take == nil {
			continue
		}
		callers := []string{"joe@pve"}
		if editsOnlyFiles.MatchString(m.At) {
			callers = append(callers, "admin@pve")
		}
		if runsATask.MatchString(m.At) { // so that its task is known, whatever becomes of the injections
			s.call(m, callers[0], validRequest(m, "node"))
			s.inspect()
		}
		for _, caller := range callers {
			for _, name := range slices.Sorted(maps.Keys(m.Keys)) {
				values := validRequest(m, name)
				for _, value := range hostileValues(name, m.Keys[name], values[name]) {
					values[name] = value
					sent++
					if !s.call(m, caller, maps.Clone(values)) {
						continue
					}
					for _, wrong := range s.inspect() {
						t.Errorf("%s: %s with %s=%q: %s", caller, m.At, name, value, wrong)
					}
				}
			}
		}
	}
	t.Logf("%d requests, of which %d changed files; tasks: %v", sent, s.changes, slices.Sorted(maps.Keys(s.tasks)))
	if s.changes < 200 || len(s.tasks) < 8 {
		t.Errorf("only %d requests changed a file and %d types of task ran: the samples are no longer valid", s.changes, len(s.tasks))
	}
	for _, kind := range slices.Sorted(maps.Keys(s.tasks)) {
		s.injectIntoTask(t, s.tasks[kind])
	}
}

// validRequest has the required parameters of a method, and one more.
func validRequest(m *method.Method, name string) schema.Values {
	values := requiredSamples(m.Keys)
	values[name] = sampleOf(name, m.Keys[name])
	if m.Keys["node"] != nil {
		values["node"] = "n1"
	}
	if m.Keys["vmid"] != nil {
		values["vmid"] = map[bool]string{false: "100", true: "101"}[strings.Contains(m.At, "/lxc")]
	}
	switch m.At {
	case "POST /nodes/{node}/qemu":
		values["vmid"] = "200"
	case "POST /nodes/{node}/lxc":
		values["vmid"], values["rootfs"] = "200", "own:0"
	case "POST /nodes/{node}/vzdump":
		values["storage"] = "own"
	case "POST /nodes/{node}/qemu/{vmid}/move_disk":
		values["storage"], values["format"] = "own", "qcow2"
	}
	return values
}

var checksPassword = regexp.MustCompile(` /access/(ticket|vncticket|openid|password|tfa)`)

// call uses a method, and reports whether the request got as far as its function.
func (s *sandbox) call(m *method.Method, caller string, values schema.Values) bool {
	rules, err := s.Who.Rules()
	s.Must(err)
	c := &method.Call{Caller: method.Caller{User: caller}, Rights: rules, Values: values}
	if m.Accept(c) != nil || m.Refuse(c) != nil {
		return false
	}
	wait := patience
	if checksPassword.MatchString(m.At) {
		wait = time.Millisecond // of the seconds by which a wrong password is answered late
	}
	ctx, cancel := context.WithTimeout(s.Context(), wait)
	defer cancel()
	if m.Take != nil {
		_, err = m.Take(ctx, c, strings.NewReader("content"))
	} else {
		_, err = m.Do(ctx, c)
	}
	if errors.Is(err, context.DeadlineExceeded) && wait == patience {
		s.Errorf("%s with %q does not end", m.At, values)
	}
	return true
}

// injectIntoTask asks for a task again by its file, with a line feed in each of its parameters
// and in each setting of a guest. Only root can write such a file, so paths are allowed.
func (s *sandbox) injectIntoTask(t *testing.T, r task.Request) {
	delete(r.Params, "request")
	keys := schema.Keys{}
	for name := range r.Params {
		keys[name] = schema.Text()
	}
	if strings.HasSuffix(r.Type, "config") || strings.HasSuffix(r.Type, "create") {
		keys = keys.With(guest.Keys(map[bool]layout.Kind{false: layout.QEMU, true: layout.LXC}[strings.HasPrefix(r.Type, "vz")]))
	}
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		if _, n, numbered := guest.Series(name); numbered && n > 1 {
			continue
		}
		hostile := r
		hostile.Params = maps.Clone(r.Params)
		if hostile.Params[name] == "" {
			hostile.Params[name] = sampleOf(name, keys[name])
		}
		hostile.Params[name] += injections[0]
		refusal := task.Ask(t.Context(), s.Mount, "n1", hostile)
		for _, wrong := range s.inspect() {
			t.Errorf("task %s with %s=%q (%v): %s", r.Type, name, hostile.Params[name], refusal, wrong)
		}
	}
}
