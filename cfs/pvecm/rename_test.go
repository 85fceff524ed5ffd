package pvecm

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/cluster"
	"etcpve/cfs/control"
	"etcpve/cfs/layout/pvefs"
)

// standIn answers as a daemon would, and returns where.
func standIn(t *testing.T, verbs map[string]control.Verb) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "socket")
	l, err := control.Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- control.Serve(ctx, l, verbs, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return path
}

// plant writes files below a directory that stands for the mount.
func plant(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o640)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestRenamingANodeTakesAllAlongThatMentionsIt(t *testing.T) {
	before := map[string]string{
		"nodes/n3/qemu-server/100.conf": "name: a\n",
		"nodes/n3/lxc/101.conf":         "hostname: n3\n",
		"nodes/n3/config":               "description: n3\n",
		"nodes/n3/priv/secret":          "s",
		"nodes/n3/pve-ssl.pem":          "of n3",
		"nodes/n3/pveproxy-ssl.pem":     "somebody's own",
		"storage.cfg":                   "dir: n3\n\tpath /n3\n\tnodes n1,n3\n\tcontent images\n",
		"ha/rules.cfg":                  "node-affinity: r\n\tresources vm:100\n\tnodes n33:1,n3:2\n",
		"jobs.cfg":                      "vzdump: j\n\tnode n3\n\tcomment n3\n",
		"mapping/pci.cfg":               "gpu\n\tmap id=10de:1eb8,node=n3,path=0000:01:00.0\n\tmap id=10de:1eb8,node=n33,path=0000:01:00.0\n",
		"user.cfg":                      "acl:1:/nodes/n3:joe@pve:PVEAdmin:\nacl:1:/nodes/n33:joe@pve:PVEAdmin:\n",
		"replication.cfg":               "local: 100-0\n\ttarget n3\n",
		"ha/manager_status":             `{"service_status":{"vm:7":{"state":"started","node":"n1"}}}`,
	}
	mount := plant(t, before)
	var asked []cluster.Renaming
	socket := standIn(t, map[string]control.Verb{"rename": func(_ context.Context, in json.RawMessage) (any, error) {
		var r cluster.Renaming
		err := json.Unmarshal(in, &r)
		if _, e := os.Stat(filepath.Join(mount, "nodes/n3/qemu-server/100.conf")); !r.Only && e == nil {
			err = errors.New("the definition changed before the files")
		}
		asked = append(asked, r)
		return nil, err
	}})
	if out, code := pvecm(t, "", "rename", "n3", "web3", "--mount", mount, "--socket", socket); code != 0 {
		t.Fatal(out)
	}
	if len(asked) != 2 || !asked[0].Only || asked[1] != (cluster.Renaming{Node: "n3", Name: "web3"}) {
		t.Errorf("asked %+v", asked)
	}
	for name, want := range map[string]string{
		"nodes/web3/qemu-server/100.conf": before["nodes/n3/qemu-server/100.conf"],
		"nodes/web3/lxc/101.conf":         before["nodes/n3/lxc/101.conf"],
		"nodes/web3/config":               before["nodes/n3/config"],
		"nodes/web3/priv/secret":          "s",
		"nodes/web3/pveproxy-ssl.pem":     "somebody's own",
		"storage.cfg":                     "dir: n3\n\tpath /n3\n\tnodes n1,web3\n\tcontent images\n",
		"ha/rules.cfg":                    "node-affinity: r\n\tresources vm:100\n\tnodes n33:1,web3:2\n",
		"jobs.cfg":                        "vzdump: j\n\tnode web3\n\tcomment n3\n",
		"mapping/pci.cfg":                 "gpu\n\tmap id=10de:1eb8,node=web3,path=0000:01:00.0\n\tmap id=10de:1eb8,node=n33,path=0000:01:00.0\n",
		"user.cfg":                        "acl:1:/nodes/web3:joe@pve:PVEAdmin:\nacl:1:/nodes/n33:joe@pve:PVEAdmin:\n",
		"replication.cfg":                 "local: 100-0\n\ttarget web3\n",
	} {
		if got, err := os.ReadFile(filepath.Join(mount, name)); err != nil || string(got) != want {
			t.Errorf("%s: %v\n%s\nwant\n%s", name, err, got, want)
		}
	}
	if _, err := os.Stat(filepath.Join(mount, "nodes/web3/pve-ssl.pem")); err == nil {
		t.Error("a certificate in the old name came along")
	}
	if out, code := pvecm(t, "", "rename", "n3", "web3", "--mount", mount, "--socket", socket); code != 0 {
		t.Errorf("what was interrupted before the last step cannot be run again: %s", out)
	}
}

// TestNothingIsRenamedThatIsAboutToStartElsewhere: the master of high availability counts on
// the old name.
func TestNothingIsRenamedThatIsAboutToStartElsewhere(t *testing.T) {
	mount := plant(t, map[string]string{
		"nodes/n3/qemu-server/100.conf": "name: a\n",
		"ha/manager_status":             `{"service_status":{"vm:100":{"state":"fence","node":"n3"}}}`,
	})
	socket := standIn(t, map[string]control.Verb{"rename": func(context.Context, json.RawMessage) (any, error) { return nil, nil }})
	out, code := pvecm(t, "", "rename", "n3", "web3", "--mount", mount, "--socket", socket)
	if code == 0 || !strings.Contains(out, "vm:100 of node n3 on another node (fence)") {
		t.Errorf("%d: %s", code, out)
	}
	if _, err := os.Stat(filepath.Join(mount, "nodes/n3/qemu-server/100.conf")); err != nil {
		t.Error(err)
	}
}

// TestHighAvailabilityLooksAwayFromANodeThatIsRenamed has a master that drops what it is to
// ignore. What gives the services back is told, with the states that they had.
func TestHighAvailabilityLooksAwayFromANodeThatIsRenamed(t *testing.T) {
	mount := plant(t, map[string]string{
		"nodes/n3/qemu-server/100.conf": "name: a\n",
		"ha/manager_status":             `{"service_status":{"vm:100":{"state":"freeze","node":"n3"},"vm:101":{"state":"stopped","node":"n3"}}}`,
		"priv/other":                    "",
		"ha/resources.cfg":              "vm: 100\n\nvm: 101\n\tstate stopped\n\nvm: 102\n\tstate started\n",
	})
	p := mountedTree{mount: pvefs.At(mount), node: "web3", say: func(string, ...any) {}}
	ignoring := make(chan string, 1)
	go func() {
		defer close(ignoring)
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			text, err := os.ReadFile(filepath.Join(mount, "ha/resources.cfg"))
			if err == nil && strings.Count(string(text), "ignored") == 2 {
				ignoring <- string(text)
				if err := os.WriteFile(filepath.Join(mount, "ha/manager_status"), []byte("{}"), 0o600); err != nil {
					t.Error(err)
				}
				return
			}
		}
	}()
	after, err := p.pause("n3")
	if want := "ha-manager set vm:100 --state started\nha-manager set vm:101 --state stopped"; err != nil || strings.Join(after, "\n") != want {
		t.Errorf("%v, %q", err, after)
	}
	if text, want := <-ignoring, "vm: 100\n\tstate ignored\n\nvm: 101\n\tstate ignored\n\nvm: 102\n\tstate started\n"; text != want {
		t.Errorf("resources.cfg has\n%s\nwant\n%s", text, want)
	}

	// The run ends here, and the next one finds a file in its way.
	socket := standIn(t, map[string]control.Verb{"rename": func(context.Context, json.RawMessage) (any, error) { return nil, nil }})
	if err := os.CopyFS(p.mount.Path("nodes/web3"), os.DirFS(p.mount.Path("nodes/n3"))); err != nil {
		t.Fatal(err)
	}
	if out, code := pvecm(t, "", "rename", "n3", "web3", "--mount", mount, "--socket", socket); code == 0 || !strings.Contains(out, "100.conf: already exists; remove it") {
		t.Errorf("%d: %s", code, out)
	}
	if err := os.RemoveAll(p.mount.Path("nodes/web3")); err != nil {
		t.Fatal(err)
	}
	out, code := pvecm(t, "", "rename", "n3", "web3", "--mount", mount, "--socket", socket)
	if code != 0 || !strings.Contains(out, after[0]) || !strings.Contains(out, after[1]) {
		t.Errorf("the run that completes the rename does not print %q: %s", after, out)
	}
	if missing, _ := p.missing(pausedFile("n3")); !missing {
		t.Error("the commands are still kept")
	}
}

func TestOnlyWhatWasMadeAgainUnderAFormerNameIsRemoved(t *testing.T) {
	for other, stays := range map[string]bool{"nodes/old/pve-ssl.pem": false, "nodes/old/lxc/100.conf": true, "corosync.conf": true, pausedFile("old"): true} {
		files := map[string]string{pausedFile("old"): "", "nodes/old/lrm_status": "{}", "nodes/never/lrm_status": "{}"}
		files[other] = "text"
		p := mountedTree{mount: pvefs.At(plant(t, files)), node: "new"}
		err := p.removeFormerNames()
		isOldGone, _ := p.missing("nodes/old/lrm_status")
		isOtherGone, _ := p.missing("nodes/never")
		if err != nil || isOldGone == stays || isOtherGone {
			t.Errorf("with %s: removed the old name: %t, another: %t, %v; want %t, false", other, isOldGone, isOtherGone, err, !stays)
		}
	}
}
