package wiring

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout/pvefs"
)

// A desk is where people work on the files of a real file system, through the API.
type desk struct {
	*node
	*resttest.Server
	people *resttest.Tree
}

// newDesk mounts the file system and serves the API on it, without other agents.
func newDesk(t *testing.T) *desk {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("mounting needs root")
	}
	if _, err := os.Stat("/dev/fuse"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	n := &node{T: t, dir: dir, tree: pvefs.At(filepath.Join(dir, "pve")), run: filepath.Join(dir, "run")}
	n.mounted()
	people := resttest.In(t, n.tree.Dir())
	p := env{Tree: n.tree, Node: "n1", Run: n.run, noKVM: true}
	return &desk{n, people.Serve(p.newREST(slog.New(slog.DiscardHandler)).Methods), people}
}

// administrator are the headers of root in person.
func (d *desk) administrator() string { return d.session("root@pam") }

// session are the headers of a user who has logged in.
func (d *desk) session(user string) string {
	d.Helper()
	ticket, err := d.people.Who.Ticket(user)
	d.must(err)
	token, err := d.people.Who.CSRFToken(user)
	d.must(err)
	return "Cookie: PVEAuthCookie=" + url.QueryEscape(ticket) + "\nCSRFPreventionToken: " + token
}

// use asks for something about files: "VERB WHAT", with names and values.
func (d *desk) use(who, what string, form ...string) (status int, body string) {
	d.Helper()
	values := url.Values{}
	for i := 0; i < len(form); i += 2 {
		values.Set(form[i], form[i+1])
	}
	verb, name, _ := strings.Cut(what, " ")
	path := "/api2/json/etcpve/" + name
	if verb == "GET" {
		path, values = path+"?"+values.Encode(), nil
	}
	return d.Ask(verb, path, who+"\nContent-Type: application/x-www-form-urlencoded", values)
}

// get is use that has to succeed, with the data of the answer.
func (d *desk) get(into any, who, what string, form ...string) {
	d.Helper()
	status, body := d.use(who, what, form...)
	if status != http.StatusOK {
		d.Fatalf("%s %q: %d %s", what, form, status, body)
	}
	d.must(json.Unmarshal([]byte(body), &struct{ Data any }{into}))
}

// A sheet is a file as the API shows it.
type sheet struct{ Path, Text, Digest string }

// TestFilesAreReadSavedAndUndone: by a user of few rights, under her name.
func TestFilesAreReadSavedAndUndone(t *testing.T) {
	d := newDesk(t)
	d.write(example, "memory: 256\ncores: 1\n")
	var seen, saved sheet
	d.get(&seen, resttest.Ann, "GET file", "path", "qemu-server/100.conf")
	if seen.Path != example || seen.Text != "memory: 256\ncores: 1\n" {
		t.Errorf("%+v", seen)
	}
	d.get(&saved, resttest.Ann, "POST file", "path", example, "digest", seen.Digest, "text", "memory: 512\ncores: 1\n")
	if status, body := d.use(resttest.Ann, "POST file", "path", example, "digest", seen.Digest, "text", "memory: 128\n"); status != http.StatusPreconditionFailed {
		t.Errorf("saved over what was not read: %d %s", status, body)
	}
	if status, body := d.use(resttest.Ann+"\nIf-Match: \""+saved.Digest+`"`, "POST file", "path", example, "text", "memory: many\n"); status != http.StatusBadRequest ||
		!strings.Contains(body, `"file":"`+example+`","key":"memory","line":1`) {
		t.Errorf("a mistake: %d %s", status, body)
	}

	var versions []struct {
		Version, Time, Added, Removed int
		User, Node                    string
		Lines                         []string
	}
	d.get(&versions, resttest.Ann, "GET history", "path", example)
	if len(versions) != 2 || versions[0].User != "ann@pve!ci" || versions[1].User != "root" || fmt.Sprint(versions[0].Lines) != "[-memory: 256 +memory: 512]" {
		t.Fatalf("%+v", versions)
	}
	first := fmt.Sprint(versions[1].Version)
	d.get(&seen, resttest.Ann, "GET history", "path", example, "version", first)
	if seen.Text != "memory: 256\ncores: 1\n" {
		t.Errorf("%+v", seen)
	}
	var then []struct {
		Path             string
		Version, Changed int
	}
	d.get(&then, resttest.Ann, "GET tree", "time", fmt.Sprint(versions[0].Time), "path", "nodes")
	if len(then) != 1 || then[0].Path != example || then[0].Version != versions[0].Version {
		t.Errorf("%+v", then)
	}
	d.get(nil, resttest.Ann, "POST undo", "path", example, "version", first, "digest", saved.Digest)
	if text, err := os.ReadFile(d.tree.Path(example)); string(text) != "memory: 256\ncores: 1\n" {
		t.Errorf("after undo: %q, %v", text, err)
	}
}

func TestTheAPIRefusesALineThatCannotTakeEffect(t *testing.T) {
	d := newDesk(t)
	const text = "protection: 0\n\n[old]\nsnaptime: 1\n"
	d.write(example, text)
	var seen sheet
	d.get(&seen, resttest.Ann, "GET file", "path", example)
	for edited, want := range map[string]string{"protection: 1\n" + text: `"key":"protection","line":1`, text + "protection: 1\n": `"key":"protection","line":5`} {
		status, body := d.use(resttest.Ann, "POST file", "path", example, "digest", seen.Digest, "text", edited)
		if status != http.StatusBadRequest || !strings.Contains(body, want) {
			t.Errorf("%q: got %d %s, want 400 with %s", edited, status, body, want)
		}
	}
}

// TestFilesHaveTheRightsOfWhatTheyAreAbout: what somebody may not do by a method is
// refused in a text too.
func TestFilesHaveTheRightsOfWhatTheyAreAbout(t *testing.T) {
	d := newDesk(t)
	d.write(example, "memory: 256\nnewer: thing\n")
	d.write("nodes/n1/qemu-server/101.conf", "memory: 256\n")
	d.write("storage.cfg", "dir: local\n\tpath /var/lib/vz\n\tcontent iso\n")
	root := d.administrator()
	for _, c := range []struct {
		who, path  string
		read, save int
		add        string // to what is there
	}{
		{resttest.Ann, example, 200, 200, "cores: 2\n"},
		{resttest.Ann, example, 200, 403, "args: -S\n"},
		{resttest.Ann, example, 200, 403, "hookscript: local:snippets/x\n"},
		{resttest.Ann, example, 200, 403, "scsi0: /dev/sda\n"},
		{resttest.Ann, example, 200, 403, "scsi0: local:101/vm-101-disk-0.raw\n"},
		{resttest.Ann, example, 200, 403, "another: thing\n"},
		{resttest.Ann, example, 200, 403, "lock: backup\n"},
		{resttest.Ann, example, 200, 403, "\n[old]\nargs: -S\n"},
		{resttest.Ann, example, 200, 403, "\n[old]\nvmstate: local:101/vm-101-state-old.raw\n"},
		{root, example, 200, 200, "args: -S\n"},
		{resttest.Ann, "nodes/n1/qemu-server/101.conf", 403, 403, "cores: 2\n"},
		{resttest.Ann, "nodes/n1/qemu-server/102.conf", 403, 403, "cores: 2\n"},
		{resttest.Ann, "storage.cfg", 403, 403, "# mine\n"},
		{resttest.Ann, "user.cfg", 403, 403, "acl:1:/:ann@pve:Administrator:\n"},
		{resttest.Ann, "priv/token.cfg", 403, 403, "ann@pve!more 3\n"},
		{resttest.Root, "storage.cfg", 200, 200, "# mine\n"},
		{resttest.Root, "priv/token.cfg", 403, 403, ""},
		{resttest.Root, "nodes/n1/pve-ssl.key", 403, 403, ""},
		{root, "priv/token.cfg", 200, 200, "ann@pve!more 3\n"},
		{root, "datacenter.cfg", 404, 200, "keyboard: de\n"},
		{root, "../passwd", 400, 400, ""},
		{root, "priv", 400, 400, ""},
		{root, ".members", 400, 400, ""},
		{root, "none/x", 404, 400, "x"},
	} {
		status, body := d.use(c.who, "GET file", "path", c.path)
		if status != c.read {
			t.Errorf("read %s as %q: %d %s", c.path, c.who, status, body)
		}
		var answer struct{ Data sheet }
		d.must(json.Unmarshal([]byte(body), &answer))
		old, _ := os.ReadFile(d.tree.Path(c.path)) // may not be there
		status, body = d.use(c.who, "POST file", "path", c.path, "digest", answer.Data.Digest, "text", string(old)+c.add)
		if status != c.save {
			t.Errorf("save %s with %q as %q: %d %s", c.path, c.add, c.who, status, body)
		}
	}
}

// TestRefusedSavesAreShownToWhoMayReadTheFile, whoever has tried.
func TestRefusedSavesAreShownToWhoMayReadTheFile(t *testing.T) {
	d := newDesk(t)
	d.write(example, "memory: 256\n")
	for name, text := range map[string]string{example: "memory: 256\ncores: many\n", "storage.cfg": "dir: local\n\tcontent iso\n", "jobs.cfg": "vzdump: one\n\tschedule sometimes\n\tall 1\n"} {
		if err := os.WriteFile(d.tree.Path(name), []byte(text), 0o600); err == nil {
			t.Errorf("%s was saved: %s", name, text)
		}
	}
	type refusal struct {
		File, Key, Reason, User string
		Line, Time              int
	}
	var ann, root []refusal
	d.get(&ann, resttest.Ann, "GET rejected")
	d.get(&root, resttest.Root, "GET rejected", "node", "n1")
	if len(ann) != 1 || ann[0].File != example || ann[0].Key != "cores" || ann[0].Line != 2 || ann[0].Reason == "" || ann[0].User != "root" || ann[0].Time == 0 {
		t.Errorf("ann sees %+v", ann)
	}
	if len(root) != 3 {
		t.Errorf("root sees %+v", root)
	}
	if status, body := d.use(resttest.Root, "GET rejected", "node", "n9"); status == http.StatusOK {
		t.Errorf("of a node that is none: %s", body)
	}
}

// awaitEmptyPlan waits until a running agent knows that it has no step to take.
func (n *node) awaitEmptyPlan(name string, files map[string][]byte) {
	n.Helper()
	n.await(name+" plans nothing for an unchanged tree", func() bool {
		plans, err := reconcile.AskForPlan(n.Context(), n.env().planSocket(name), files)
		return err == nil && !slices.ContainsFunc(plans, func(p reconcile.KeyPlan) bool { return len(p.Steps) > 0 || p.Unknown != "" })
	})
}

// TestPlanOfASaveThatIsNotMade asks the agents of VMs and storages, while the others do not run.
func TestPlanOfASaveThatIsNotMade(t *testing.T) {
	d := newDesk(t)
	storages := "dir: local\n\tdisable\n\tpath /x\n\ndir: first\n\tpath " + d.dir + "/first\n\tcontent iso,snippets\n\n"
	d.write("storage.cfg", storages)
	d.write(example, "memory: 256\nhookscript: first:snippets/hook\n")
	p, log := env{Tree: d.tree, Node: "n1", Run: d.run, noKVM: true}, slog.New(slog.DiscardHandler)
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error)
	made := makersOf([]string{"qemu", "storage"})
	go func() { ended <- supervise(ctx, p, made, func() {}, log) }()
	defer func() { end(); d.must(<-ended) }()
	for name := range made {
		d.awaitEmptyPlan(name, nil)
	}
	for _, c := range []struct{ who, path, text, want string }{
		{resttest.Ann, "power/100", "running\n", "qemu 100 [start] [{vm 100 start 0}] []"},
		{resttest.Ann, "power/100", "stopped\n", ""},
		{resttest.Root, "storage.cfg", storages, ""},
		{resttest.Root, "storage.cfg", storages + "dir: more\n\tpath " + d.dir + "/more\n", "storage storage.cfg [activate storage more] [{storage more activate 0}] []"},
		{resttest.Root, "storage.cfg", "dir: local\n\tdisable\n\tpath /x\n",
			"references  [] [] [{" + example + "}]; storage storage.cfg [deactivate storage first] [{storage first deactivate 1}] []"},
	} {
		var plans []struct {
			Node, Agent, Key, Unknown string
			Steps                     []string
			Errors                    []struct{ File string }
			Actions                   []struct {
				Object, Verb string
				Interrupts   int
			}
		}
		d.get(&plans, c.who, "POST plan", "path", c.path, "text", c.text)
		var got, unknown []string
		for _, p := range plans {
			if p.Node == "n1" && p.Unknown == "the agent is not running" && len(p.Errors) == 1 {
				unknown = append(unknown, p.Agent)
			} else if len(p.Steps)+len(p.Errors) > 0 { // the missing hookscript is pending
				got = append(got, fmt.Sprint(p.Agent, " ", p.Key, " ", p.Steps, p.Actions, p.Errors))
			}
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s with %q: got %q, want %q", c.path, c.text, got, c.want)
		}
		if want := slices.DeleteFunc(planningAgents(), func(name string) bool { return made[name] != nil }); !slices.Equal(unknown, want) {
			t.Errorf("%s: got %v as unknown, want %v", c.path, unknown, want)
		}
	}
	if text, err := os.ReadFile(d.tree.Path("storage.cfg")); string(text) != storages {
		t.Errorf("a plan has changed the file: %q, %v", text, err)
	}
}

// TestEventsGoOnWhereTheyEnded: each reader is told what they may see, and misses nothing
// while away.
func TestEventsGoOnWhereTheyEnded(t *testing.T) {
	d := newDesk(t)
	d.write(example, "memory: 256\n")
	follow := func(who, path string) (next func() (id, data string)) {
		t.Helper()
		s := bufio.NewScanner(d.Open("GET", path, who, nil).Body)
		return func() (id, data string) {
			for s.Scan() {
				switch key, value, _ := strings.Cut(s.Text(), ": "); {
				case key == "id":
					id = value
				case key == "data":
					return id, value
				}
			}
			t.Fatalf("the stream has ended: %v", s.Err())
			return "", ""
		}
	}
	next := follow(resttest.Ann, "/api2/json/etcpve/events")
	d.write("storage.cfg", "dir: local\n\tpath /var/lib/vz\n\tcontent iso\n")
	d.write(example, "memory: 257\n")
	id, data := next()
	if !strings.Contains(data, `"`+example+`"`) {
		t.Errorf("ann was told %s", data)
	}
	d.write("datacenter.cfg", "keyboard: de\n")
	d.write(example, "memory: 258\n")
	for _, path := range []string{"/events", "/api2/json/etcpve/events?after=" + id} {
		if _, data := follow(resttest.Ann+"\nLast-Event-ID: "+id, path)(); !strings.Contains(data, `"`+example+`"`) {
			t.Errorf("%s: ann was told %s", path, data)
		}
		if _, data := follow(resttest.Root+"\nLast-Event-ID: "+id, path)(); !strings.Contains(data, `"datacenter.cfg"`) {
			t.Errorf("%s: root was told %s", path, data)
		}
	}
	if status, body := d.Ask("GET", "/events?after=x", resttest.Ann, nil); status != http.StatusBadRequest {
		t.Errorf("%d %s", status, body)
	}
}
