package wiring

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest"
	"etcpve/agents/rest/resttest"
)

// runTasks runs the task agent of a desk until the test ends.
func (d *desk) runTasks(log *slog.Logger) {
	d.Helper()
	tasks, err := newTasks(env{Tree: d.tree, Node: "n1", Run: d.run, noKVM: true}, log)
	d.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() {
		if err := tasks.Run(ctx); err != nil {
			d.Error(err)
		}
	})
	d.Cleanup(func() { cancel(); work.Wait() })
}

// request sends "VERB PATH" with names and values.
func (d *desk) request(who, what string, form ...string) (status int, body string) {
	d.Helper()
	values := url.Values{}
	for i := 0; i < len(form); i += 2 {
		values.Set(form[i], form[i+1])
	}
	verb, path, _ := strings.Cut(what, " ")
	if verb == "GET" || verb == "DELETE" {
		path, values = path+"?"+values.Encode(), nil
	}
	return d.Ask(verb, "/api2/json"+path, who+"\nContent-Type: application/x-www-form-urlencoded", values)
}

// succeed is request that has to be answered with 200.
func (d *desk) succeed(who, what string, form ...string) string {
	d.Helper()
	status, body := d.request(who, what, form...)
	if status != http.StatusOK {
		d.Fatalf("%s: %d %s", what, status, body)
	}
	return body
}

// awaitTasks waits until n tasks have ended, and returns them.
func (d *desk) awaitTasks(n int) (ended []task.File) {
	d.Helper()
	d.await("the tasks", func() bool {
		all, err := task.Recent(d.tree, "n1")
		d.must(err)
		ended = nil
		for _, f := range all {
			if f.Status != "" {
				ended = append(ended, f)
			}
		}
		return len(ended) >= n
	})
	return ended
}

// replay returns the events since the start that a caller is told, up to the first about a path.
func (d *desk) replay(who, until string) string {
	d.Helper()
	answer := d.Open("GET", "/api2/json/etcpve/events?after=0", who, nil)
	defer answer.Body.Close()
	var all strings.Builder
	for lines := bufio.NewScanner(answer.Body); lines.Scan() && !strings.Contains(lines.Text(), until); {
		fmt.Fprintln(&all, lines.Text())
	}
	return all.String()
}

// grep reports the files below dir, except for priv/, that contain a text.
func (d *desk) grep(dir, text string) {
	d.Helper()
	d.must(filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() || strings.HasPrefix(path, d.tree.Dir()+"/priv/") {
			return nil
		}
		if content, _ := os.ReadFile(path); strings.Contains(string(content), text) {
			d.Errorf("%s has the secret:\n%.600s", path, content)
		}
		return nil
	}))
}

func TestSecretsStayOutOfFilesHistoryAndLogs(t *testing.T) {
	const secret = "Tr0ub4dor-3"
	d, said := newDesk(t), &output{}
	log := slog.New(slog.NewTextHandler(said, &slog.HandlerOptions{Level: slog.LevelDebug}))
	d.Server = d.people.Serve(env{Tree: d.tree, Node: "n1", Run: d.run, noKVM: true}.newREST(log).Methods, func(o *rest.Options) { o.Log = log })
	d.write("storage.cfg", "dir: local\n\tpath "+d.dir+"/local\n\tcontent iso,images,rootdir,vztmpl\n")
	d.write(example, "memory: 256\n")
	d.runTasks(log)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != secret && r.URL.Query().Get("signature") != secret {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer web.Close()
	host, root := strings.TrimPrefix(web.URL, "http://"), d.administrator()

	for name, link := range map[string]string{"a": "joe:" + secret + "@" + host + "/a", "b": host + "/b?signature=" + secret, "invalid": "joe:" + secret + "/x@" + host + "/c"} {
		d.succeed(root, "POST /nodes/n1/storage/local/download-url", "content", "iso", "filename", name+".iso", "url", "http://"+link)
	}
	d.request(root, "GET /nodes/n1/query-url-metadata", "url", "http://joe:"+secret+"@"+host+":x/")
	d.succeed(resttest.Ann, "POST /nodes/n1/qemu/100/config", "cipassword", secret)
	d.write("nodes/n1/tasks/by-hand-1", "type: download\nvolume: local:iso/c.iso\nurl: http://joe:"+secret+"@"+host+"/c\n")
	d.write("nodes/n1/tasks/by-hand-2", "type: vzcreate\nid: 101\nostemplate: local:vztmpl/none.tar.gz\npassword: "+secret+"\n")
	d.write("nodes/n1/tasks/by-hand-3", "type: qmcreate\nid: 102\ncipassword: "+secret+"\n")
	d.write("nodes/n1/qemu-server/103.conf", "memory: 256\n")
	d.write("nodes/n1/tasks/by-hand-4.tmp.1", "type: qmconfig\nid: 103\ncipassword: "+secret+"\n")
	d.must(os.Rename(d.tree.Path("nodes/n1/tasks/by-hand-4.tmp.1"), d.tree.Path("nodes/n1/tasks/by-hand-4")))
	d.awaitTasks(8)
	for path, text := range map[string]string{
		example:                    "cipassword " + secret + "\n",
		"datacenter.cfg":           "http_proxy: ftp://joe:" + secret + "@proxy\n",
		"storage.cfg":              "password " + secret + "\n",
		"nodes/n1/tasks/by-hand-5": "type: unknown\npassword: " + secret + "\n",
		"nodes/n1/tasks/by-hand-6": "type: download\nurl: ftp://joe:" + secret + "@host/\n",
	} {
		if os.WriteFile(d.tree.Path(path), []byte(text), 0o640) == nil {
			t.Errorf("%s took %q", path, text)
		}
	}
	d.request("", "POST /access/ticket", "username", secret, "password", "x", "tfa-challenge", "x", "otp", "x")
	d.request("Authorization: PVEAPIToken=ann@pve!ci="+secret, "GET /version")

	// The tasks got their secrets.
	for _, name := range []string{"a", "b", "c"} {
		if _, err := os.Stat(d.dir + "/local/template/iso/" + name + ".iso"); err != nil {
			t.Error(err)
		}
	}
	for _, vmid := range []string{"100", "102", "103"} {
		if text := d.people.Read("nodes/n1/qemu-server/" + vmid + ".conf"); !strings.Contains(text, "cipassword: $") {
			t.Errorf("%s.conf has no password hash:\n%s", vmid, text)
		}
	}
	for _, dir := range []string{d.tree.Dir(), d.tree.Path(".history"), d.tree.Path(".status"), d.tree.Path(".rejected"), d.tree.Path(".audit"), d.run, d.dir + "/config.db", d.dir + "/config.db-wal"} {
		d.grep(dir, secret)
	}
	d.write("last.cfg", "")
	agent := strings.ReplaceAll(said.String(), "user="+secret, "") // the node's journal names who tried to log in
	for where, text := range map[string]string{"the agent's log": agent, "the log of pmxcfs": d.pmxcfs.Log(), "the events": d.replay(root, "last.cfg")} {
		if strings.Contains(text, secret) {
			t.Errorf("the secret is in %s:\n%s", where, text)
		}
	}

	d.write("user.cfg", strings.Replace(d.people.Read("user.cfg"), "PVEVMAdmin", "PVEAuditor", 1))
	for who, want := range map[string]string{root: `password: $`, resttest.Ann: `password: \"**********\"`} {
		if body := d.succeed(who, "GET /nodes/n1/qemu/100/cloudinit/dump", "type", "user"); !strings.Contains(strings.Replace(body, `\"$`, "$", 1), want) {
			t.Errorf("the dump has no %s: %s", want, body)
		}
	}
}

func TestHistoryStartsWithTheGuest(t *testing.T) {
	d := newDesk(t)
	const moved, rules, power = "nodes/n2/qemu-server/100.conf", "firewall/100.fw", "power/100"
	at := func(name string) string { return d.tree.Path(name) }
	d.must(os.MkdirAll(at(inventory.Dir), 0o700)) // as on a node with agents, where each guest has an ID
	d.people.Put(example, "#earlier\nmemory: 256\n")
	d.people.Put(rules, "#earlier\n")
	d.people.Put(power, "paused\n")
	var old []struct{ Version int }
	d.get(&old, resttest.Ann, "GET history", "path", example)
	people, err := os.ReadFile(at("user.cfg"))
	d.must(err)
	d.must(os.Remove(at(example)))
	d.must(os.Remove(at(rules)))
	if status, body := d.use(resttest.Ann, "GET history", "path", example); status != http.StatusNotFound {
		t.Errorf("rights on a free VMID show its last guest: %d %s", status, body)
	}
	d.people.Put("nodes/n1/lxc/100.conf", "#earlier\narch: amd64\n")
	d.must(os.Remove(at("nodes/n1/lxc/100.conf")))

	d.people.Put("user.cfg", string(people)+"# for any guest with VMID 100\n") // the permissions went with the earlier guest
	d.people.Put(example, "memory: 301\n")
	d.people.Put(rules, "#later\n")
	d.people.Put(power, "stopped\n")
	d.must(os.Rename(at(example), at(example+".bak")))
	d.people.Put(example, "memory: 302\n")
	d.must(os.MkdirAll(filepath.Dir(at(moved)), 0o755))
	d.must(os.Rename(at(example), at(moved)))
	d.people.Put(moved, "memory: 303\n")

	for _, path := range []string{moved, example, "nodes/n1/lxc/100.conf", rules, power} {
		if _, body := d.use(resttest.Ann, "GET history", "path", path); strings.Contains(body, "earlier") || strings.Contains(body, "paused") {
			t.Errorf("history of %s: %s", path, body)
		}
	}
	if _, body := d.use(resttest.Ann, "GET history", "path", moved); !strings.Contains(body, "+memory: 301") || !strings.Contains(body, "+memory: 303") {
		t.Errorf("the history is cut short: %s", body)
	}
	if _, body := d.use(d.administrator(), "GET history", "path", rules); !strings.Contains(body, "earlier") {
		t.Errorf("root does not see all: %s", body)
	}
	first := fmt.Sprint(old[0].Version)
	for _, what := range []string{"GET history", "POST undo"} {
		for _, path := range []string{example, moved} {
			if status, body := d.use(resttest.Ann, what, "path", path, "version", first); status != http.StatusBadRequest {
				t.Errorf("%s of the earlier guest's version: %d %s", what, status, body)
			}
		}
	}
	if _, body := d.use(resttest.Ann, "GET tree", "time", "4000000000"); strings.Contains(body, "lxc/100") || !strings.Contains(body, moved) {
		t.Errorf("tree: %s", body)
	}
	var paths []string
	for line := range strings.Lines(d.replay(resttest.Ann, moved)) {
		var e struct{ Kind, Path string }
		if json.Unmarshal([]byte(strings.TrimPrefix(line, "data: ")), &e) == nil && e.Kind == "created" {
			paths = append(paths, e.Path)
		}
	}
	if want := []string{example, rules, power, example, power}; fmt.Sprint(paths) != fmt.Sprint(want) {
		t.Errorf("events of creation: got %v, want %v", paths, want)
	}
}

func TestAGuestThatReturnsFromTheTrashGetsNoRightsOfAnEarlierOne(t *testing.T) {
	d := newDesk(t)
	path, people := d.tree.Path(example), d.people.Read("user.cfg")
	d.people.Put("nodes/n1/lxc/100.conf", "arch: amd64\n")
	d.must(os.Remove(d.tree.Path("nodes/n1/lxc/100.conf")))
	d.people.Put(example, "memory: 301\n")
	d.people.Put("user.cfg", people)
	d.must(os.Rename(path, path+".bak")) // as an editor saves
	d.people.Put(example, "memory: 302\n")
	if status, body := d.use(resttest.Ann, "GET history", "path", example); status != http.StatusForbidden {
		t.Errorf("got %d %s, want 403", status, body)
	}
}
