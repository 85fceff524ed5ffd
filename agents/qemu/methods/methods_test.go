package methods

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/guest/conf"
	guests "etcpve/agents/guest/methods"
	hamethods "etcpve/agents/ha/methods"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/sample"
	"etcpve/agents/kit/task"
	"etcpve/agents/qemu/archive/vma/vmatest"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/statistics/roundrobin"
	"etcpve/agents/storage"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout"
	"etcpve/plugins/storage/dir"
)

func TestGoldenMethods(t *testing.T) {
	methodtest.Check(t, Table(guests.Domain{}, ""), map[string]string{
		"DELETE /etcpve/nodes/{node}/qemu/{vmid}":        "the browser cannot delete a file",
		"GET /etcpve/nodes/{node}/qemu/{vmid}/placement": "migration, HA and drains share one check",
		"POST /etcpve/nodes/{node}/qemu/{vmid}/renumber": "a guest can change its VMID",
		"GET /etcpve/nodes/{node}/qemu/{vmid}/preview":   "a dialog knows what the task will do",
		"DELETE /nodes/{node}/qemu/{vmid}: trash":        "the web interface removes guests to the trash",
		"POST /nodes/{node}/qemu: delete-first":          "Proxmox VE always deletes first",
		"POST /nodes/{node}/qemu: use":                   "a key of our own",
		"POST /nodes/{node}/qemu: after":                 "likewise",
		"POST /nodes/{node}/qemu: ready":                 "likewise",
		"POST /nodes/{node}/qemu/{vmid}/config: use":     "likewise",
		"POST /nodes/{node}/qemu/{vmid}/config: after":   "likewise",
		"POST /nodes/{node}/qemu/{vmid}/config: ready":   "likewise",
		"PUT /nodes/{node}/qemu/{vmid}/config: use":      "likewise",
		"PUT /nodes/{node}/qemu/{vmid}/config: after":    "likewise",
		"PUT /nodes/{node}/qemu/{vmid}/config: ready":    "likewise",

		"POST /etcpve/nodes/{node}/qemu/{vmid}/rescan":          "the web interface does what qm does",
		"POST /etcpve/nodes/{node}/qemu/{vmid}/enroll-efi-keys": "likewise",

		"POST /nodes/{node}/qemu: pci-layout":               "a key of our own",
		"POST /nodes/{node}/qemu/{vmid}/config: pci-layout": "likewise",
		"PUT /nodes/{node}/qemu/{vmid}/config: pci-layout":  "likewise",
	})
}

// A scene is the node n1 with its tasks and its API. Of its VMs, 101 runs: its QEMU is
// this test.
type scene struct {
	*resttest.Tree
	*resttest.Server
	root  string // headers of root in person
	local string // directory of the storage "local"
}

func newNode(t *testing.T) *scene {
	t.Helper()
	n := &scene{Tree: resttest.NewTree(t), local: t.TempDir()}
	run := t.TempDir()
	for name, text := range map[string]string{
		"nodes/n1/qemu-server/100.conf":         "#Fürst\ncores: 2\nmemory: 1024\nname: web\nonboot: 1\nscsi0: local:100/vm-100-disk-0.raw,size=1M\n[PENDING]\nmemory: 2048\n[before]\nmemory: 512\nsnaptime: 1700000000\n",
		"nodes/n1/qemu-server/101.conf":         "cores: 2\n",
		"nodes/n2/qemu-server/200.conf":         "cipassword: geheim\ncores: 1\n",
		"power/101":                             "running\n",
		"nodes/n2/tasks/.keep":                  "",
		"storage.cfg":                           fmt.Sprintf("dir: local\n\tpath %s\n\tcontent images,iso,backup\n", n.local),
		sample.File:                             sample.Guest{VMID: 200, Name: "x", Status: "running", Time: time.Now(), Uptime: sample.Count(60), CPU: sample.Share(0.25)}.Line(),
		".status/nodes/n2/qemu-server/200.conf": "state: applied\nguest: running\npid: 7\n",
	} {
		n.Put(name, text)
	}
	self, err := host.Proc.Find(os.Getpid())
	n.Must(err)
	text, err := json.Marshal(record.Record{Process: self})
	n.Must(err)
	n.Must(os.WriteFile(filepath.Join(run, "101.json"), text, 0o600))
	log := slog.New(slog.DiscardHandler)
	catalog := storage.Catalog{Tree: n.Mount, Node: "n1", Run: host.System{}, Locks: run, Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
	_, err = catalog.Alloc(t.Context(), "local", storage.Request{VMID: 100, Format: "raw", Bytes: 1 << 20})
	n.Must(err)
	v := verbs.Verbs{Node: node.Node{Files: conf.Files{Tree: n.Mount, Node: "n1", Kind: layout.QEMU, Locks: run}, RunDir: run, Log: log, Catalog: catalog}}
	o := task.Options{Tree: n.Mount, Node: "n1", LogDir: t.TempDir(), Handlers: v.Handlers(), Repairs: v.Repairs(), Log: log}
	maps.Copy(o.Handlers, hamethods.Tasks(n.Mount))
	tasks, err := task.New(o)
	n.Must(err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- tasks.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		n.Must(<-done)
	})
	samples := roundrobin.Files{Dir: t.TempDir()}
	n.Server = n.Serve(append(Imports(catalog), Table(guests.Domain{Tree: n.Mount, Node: "n1", Storages: catalog, Log: log, Care: hamethods.Care(n.Mount),
		History: samples.History}, run)...))
	ticket, err := n.Who.Ticket("root@pam")
	n.Must(err)
	token, err := n.Who.CSRFToken("root@pam")
	n.Must(err)
	n.root = "Cookie: PVEAuthCookie=" + url.QueryEscape(ticket) + "\nCSRFPreventionToken: " + token
	return n
}

// ask sends "VERB PATH KEY=VALUE&…" about what is below /nodes and returns status and
// answer.
func (n *scene) ask(request, headers string) (int, string) {
	n.Helper()
	words := strings.SplitN(request, " ", 3)
	words = append(words, "")
	form, err := url.ParseQuery(words[2])
	n.Must(err)
	path := "/api2/json/nodes/" + words[1]
	if words[0] == "GET" || words[0] == "DELETE" {
		return n.Ask(words[0], path+"?"+form.Encode(), headers, nil)
	}
	return n.Ask(words[0], path, headers+"\nContent-Type: application/x-www-form-urlencoded", form)
}

// done asks for a task and waits for its end, which it returns.
func (n *scene) done(request, kind string) string {
	n.Helper()
	status, body := n.ask(request, resttest.Root)
	var said struct{ Data string }
	if err := json.Unmarshal([]byte(body), &said); err != nil || status != 200 {
		n.Fatalf("%s: %d %s", request, status, body)
	}
	id, err := upid.Parse(said.Data)
	if err != nil || id.Type != kind || id.User != "root@pam!ci" {
		n.Fatalf("%s: %s, want a task %s", request, body, kind)
	}
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		f, err := task.Named(n.Mount, "n1", said.Data)
		n.Must(err)
		if f.Status != "" {
			return f.Status
		}
	}
	n.Fatalf("%s: no end", request)
	return ""
}

func TestAnswers(t *testing.T) {
	n := newNode(t)
	for _, c := range []struct {
		request string
		status  int
		want    string // a part of the answer
	}{
		{"GET n1/qemu", 200, `"vmid":100}`},
		{"GET n1/qemu full=1", 200, `"status":"running"`},
		{"GET n2/qemu", 200, `"cpu":0.25,"cpus":1`},
		{"GET n2/qemu", 200, `"uptime":60,"vmid":200`},
		{"GET n3/qemu", 500, `hostname lookup 'n3' failed`},
		{"GET n1/qemu/100", 200, `{"data":[{"subdir":"agent"}`},
		{"GET n1/qemu/100/status", 200, `{"data":[{"subdir":"current"}`},
		{"GET n1/qemu/100/status/current", 200, `"ha":{"managed":0},"maxdisk":1048576,"maxmem":1073741824`},
		{"GET n2/qemu/200/status/current", 200, `"pid":7,"qmpstatus":"running","status":"running"`},
		{"GET n1/qemu/300/status/current", 500, `Configuration file 'nodes/n1/qemu-server/300.conf' does not exist`},
		{"GET n1/qemu/100/config", 200, `{"data":{"cores":2,"description":"Fürst","digest":"`},
		{"GET n1/qemu/100/config", 200, `"memory":"2048","name":"web","onboot":1,`},
		{"GET n1/qemu/100/config current=1", 200, `"memory":"1024"`},
		{"GET n1/qemu/100/config snapshot=before", 200, `{"data":{"memory":"512","snaptime":1700000000}}`},
		{"GET n1/qemu/100/config snapshot=before&current=1", 400, `cannot use 'snapshot' parameter with 'current'`},
		{"GET n2/qemu/200/config", 200, `"cipassword":"**********","cores":1`},
		{"GET n1/qemu/100/pending", 200, `{"key":"memory","pending":"2048","value":"1024"}`},
		{"GET n1/qemu/100/snapshot", 200, `{"data":[{"description":"","name":"before","snaptime":1700000000,"vmstate":0},{"description":"You are here!","digest":"`},
		{"GET n1/qemu/100/snapshot/before", 200, `{"data":[{"cmd":"config"},{"cmd":"rollback"}]}`},
		{"GET n1/qemu/100/snapshot/before/config", 200, `{"data":{"memory":"512","snaptime":1700000000}}`},
		{"GET n1/qemu/100/snapshot/never/config", 500, `snapshot 'never' does not exist`},
		{"GET n1/qemu/100/feature feature=snapshot", 200, `{"data":{"hasFeature":0,"nodes":["n1"]}}`},
		{"GET n1/qemu/100/feature feature=copy", 200, `{"data":{"hasFeature":1,"nodes":["n1"]}}`},
		{"GET n1/qemu/100/migrate", 200, `{"data":{"allowed_nodes":["n2"],"has-dbus-vmstate":1,"local_disks":[{"cdrom":0,"drivename":"scsi0","is_unused":0,"size":1048576,`},
		{"GET n1/qemu/100/rrddata timeframe=hour", 200, `{"data":[{"time":`},
		{"GET n1/qemu/100/cloudinit", 200, `{"data":[{"key":"name","pending":"web"}]}`},
		{"GET n2/qemu/200/cloudinit", 200, `{"data":[{"key":"cipassword","pending":"**********"}]}`},
		{"GET n1/qemu/100/cloudinit/dump type=user", 200, `{"data":"#cloud-config\nhostname: web\n`},
		{"GET n1/qemu/100/agent", 200, `{"name":"exec"}`},
		{"POST n1/qemu/100/agent/ping", 500, `No QEMU guest agent configured`},
		{"POST n1/qemu/100/agent command=ping", 500, `No QEMU guest agent configured`},
		{"POST n1/qemu/100/agent/exec command=ls&command=/", 500, `No QEMU guest agent configured`},
		{"POST n1/qemu/100/monitor command=info+status", 200, `{"data":"ERROR: VM 100 not running\n"}`},
		{"POST n1/qemu/100/monitor command=device_add+x", 500, `root-only command 'device_add'`},
		{"PUT n1/qemu/100/sendkey key=ctrl-alt-delete", 500, `VM 100 not running`},
		{"POST n1/qemu/100/status/reset", 500, `VM 100 not running`},
		{"POST n1/qemu/100/status/reboot", 500, `VM 100 not running`},
		{"POST n1/qemu/100/status/suspend", 500, `VM 100 not running`},
		{"POST n1/qemu/100/status/resume", 500, `VM 100 not running`},
		{"POST n1/qemu/100/status/stop skiplock=1", 400, `Only root may use this option.`},
		{"POST n1/qemu/100/migrate target=n1", 400, `target is local node.`},
		{"POST n1/qemu/101/migrate target=n2", 500, `can't migrate running VM without --online`},
		{"POST n1/qemu/101/remote_migrate target-endpoint=host%3Dh,apitoken%3Dt&target-bridge=1&target-storage=1", 500, `can't migrate running VM`},
		{"POST n1/qemu/100/move_disk disk=scsi0", 400, `both 'storage' and 'target-vmid' missing`},
		{"PUT n1/qemu/100/resize disk=scsi5&size=2M", 500, `disk 'scsi5' does not exist`},
		{"DELETE n1/qemu/101", 500, `VM 101 is running - destroy failed`},
		{"POST n1/qemu vmid=200", 500, `unable to create VM 200 - VM 200 already exists on node 'n2'`},
		{"POST n1/qemu vmid=300&pool=none", 403, `pool 'none' does not exist`},
		{"POST n1/qemu/100/clone newid=101", 500, `VM 101 already exists on node 'n1'`},
		{"PUT n1/qemu/100/config", 500, `no options specified`},
		{"PUT n1/qemu/100/config cores=2&delete=cores", 400, `you can't use '-cores' and -delete cores' at the same time`},
		{"PUT n1/qemu/100/config cores=2&digest=0", 500, `detected modified configuration`},
		{"PUT n1/qemu/100/config args=-x", 500, `only root can set 'args' config`},
	} {
		if status, body := n.ask(c.request, resttest.Root); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s: %d %s, want %d %s", c.request, status, body, c.status, c.want)
		}
	}
}

// TestTasks goes through what a VM goes through without ever running.
func TestTasks(t *testing.T) {
	n := newNode(t)
	for _, c := range []struct{ request, task, want string }{
		{"POST n1/qemu vmid=300&name=new&cores=1&scsi0=local:1&cdrom=none", "qmcreate", "OK"},
		{"POST n1/qemu/300/config sockets=2", "qmconfig", "OK"},
		{"PUT n1/qemu/300/resize disk=scsi0&size=%2B1G", "resize", "OK"},
		{"POST n1/qemu/300/move_disk disk=scsi0&storage=local&format=qcow2&delete=1", "qmmove", "OK"},
		{"POST n1/qemu/300/snapshot snapname=one&description=first", "qmsnapshot", "OK"},
		{"POST n1/qemu/300/snapshot/one/rollback", "qmrollback", "OK"},
		{"DELETE n1/qemu/300/snapshot/one", "qmdelsnapshot", "OK"},
		{"POST n1/qemu/300/clone newid=301&name=copy", "qmclone", "OK"},
		{"POST n1/qemu/301/template", "qmtemplate", "OK"},
		{"POST n1/qemu/300/status/stop", "qmstop", "OK"},
		{"POST n1/qemu/300/status/shutdown", "qmshutdown", "OK"},
		{"POST n1/qemu/101/status/start", "qmstart", "VM 101 already running"},
		{"DELETE n1/qemu/300 purge=1", "qmdestroy", "OK"},
	} {
		if end := n.done(c.request, c.task); end != c.want {
			t.Errorf("%s: %s, want %s", c.request, end, c.want)
		}
	}
	for _, c := range []struct{ request, want string }{
		{"PUT n1/qemu/301/config name=other&delete=cores", `{"data":null}`},
		{"POST n1/qemu/301/config name=another&background_delay=30", `{"data":null}`},
		{"GET n1/qemu/301/config", `"name":"another"`},
		{"PUT n1/qemu/301/unlink idlist=ide2", `{"data":null}`},
		{"PUT n1/qemu/100/snapshot/before/config description=long+ago", `{"data":null}`},
		{"GET n1/qemu/100/snapshot", `"description":"long ago"`},
	} {
		if status, body := n.ask(c.request, resttest.Root); status != 200 || !strings.Contains(body, c.want) {
			t.Errorf("%s: %d %s, want %s", c.request, status, body, c.want)
		}
	}
	// A VM of HA's is left to HA.
	n.Put("ha/resources.cfg", "vm: 100\n\tstate stopped\n")
	if end := n.done("POST n1/qemu/100/status/start", "hastart"); end != "OK" {
		t.Error(end)
	}
	if status, body := n.ask("GET n1/qemu/100/status/current", resttest.Root); status != 200 || !strings.Contains(body, `"ha":{"managed":1}`) {
		t.Errorf("%d %s", status, body)
	}
	if end := n.done("POST n1/qemu/100/migrate target=n2", "hamigrate"); end != "OK" {
		t.Error(end)
	}
	n.Put("ha/rules.cfg", "node-affinity: home\n\tresources vm:100\n\tnodes n1\n\tstrict 1\n")
	const forbidden = `"not_allowed_nodes":{"n2":{"blocking-ha-resources":[{"cause":"node-affinity","sid":"vm:100"}]`
	if status, body := n.ask("GET n1/qemu/100/migrate", resttest.Root); status != 200 || !strings.Contains(body, forbidden) {
		t.Errorf("got %d %s, want %s", status, body, forbidden)
	}
	if end := n.done("DELETE n1/qemu/301", "qmdestroy"); end != "OK" { // nobody else could remove its base image
		t.Error(end)
	}
}

// TestRestoredVMsUseWhatTheCallerMay: the settings in an archive are judged as if they
// were given.
func TestRestoredVMsUseWhatTheCallerMay(t *testing.T) {
	n := newNode(t)
	config := "memory: 32\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nscsi0: local:100/vm-100-disk-0.raw,size=1M\n#qmdump#map:scsi0:drive-scsi0:local:raw:\n"
	archive := vmatest.Make(map[string]string{"qemu-server.conf": config}, vmatest.Disk{Name: "drive-scsi0", Content: make([]byte, 1<<20)})
	n.Must(os.MkdirAll(filepath.Join(n.local, "dump"), 0o755))
	n.Must(os.WriteFile(filepath.Join(n.local, "dump/vzdump-qemu-100-2026_11_20-03_00_00.vma"), archive, 0o644))
	users, err := os.ReadFile(n.Mount.Path("user.cfg"))
	n.Must(err)
	for _, c := range []struct {
		acl    string
		status int
		want   string
	}{
		{"/vms/300:ann@pve:PVEVMAdmin", 403, "missing privileges to access local:backup/"},
		{"/storage:ann@pve:PVEDatastoreUser", 403, "(/sdn/zones/localnet/vmbr0, SDN.Use)"},
		{"/sdn:ann@pve:PVESDNUser", 200, ":qmrestore:300:ann@pve!ci:"},
	} {
		users = append(users, "acl:1:"+c.acl+":\n"...)
		n.Put("user.cfg", string(users))
		request := "POST n1/qemu vmid=300&archive=local:backup/vzdump-qemu-100-2026_11_20-03_00_00.vma"
		if status, body := n.ask(request, resttest.Ann); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s: %d %s, want %s", c.acl, status, body, c.want)
		}
	}
}

func TestARemoteMigrationDeletesOnlyForWhoMayDestroy(t *testing.T) {
	n := newNode(t)
	n.Put("user.cfg", n.Read("user.cfg")+"role:Mover:VM.Audit,VM.Config.Disk,VM.Migrate:\nacl:1:/vms/101:ann@pve:Mover:\n")
	request := "POST n1/qemu/101/remote_migrate target-endpoint=host%3Dh,apitoken%3Dt&target-bridge=1&target-storage=1&delete=1"
	if status, body := n.ask(request, resttest.Ann); status != 403 || !strings.Contains(body, "VM.Allocate") {
		t.Errorf("%d %s, want a refusal for lack of VM.Allocate", status, body)
	}
}

// TestRootInPerson: what is for root alone is not for the tokens of root.
func TestRootInPerson(t *testing.T) {
	n := newNode(t)
	if status, body := n.ask("PUT n1/qemu/100/config args=-x&hostpci0=0000:01:00.0", n.root); status != 200 {
		t.Errorf("%d %s", status, body)
	}
	if status, body := n.ask("GET n1/qemu/100/config", n.root); status != 200 || !strings.Contains(body, `"args":"-x"`) {
		t.Errorf("%d %s", status, body)
	}
}

// TestAMigrationNeedsSpaceOnEveryTargetStorage: unused disks and those of snapshots go there too.
func TestAMigrationNeedsSpaceOnEveryTargetStorage(t *testing.T) {
	n := newNode(t)
	n.Put("nodes/n1/qemu-server/100.conf", "unused0: local:100/vm-100-disk-0.raw\n")
	n.Put("ha/resources.cfg", "vm: 100\n\tstate stopped\n") // this node has no task that migrates
	n.Put("user.cfg", n.Read("user.cfg")+"acl:1:/vms/100:ann@pve:PVEVMAdmin:\nacl:1:/storage/local:ann@pve:PVEDatastoreUser:\n")
	for mapping, want := range map[string]int{"secret": 403, "local:secret": 403, "local": 200, "secret:local": 200} {
		status, body := n.ask("POST n1/qemu/100/migrate target=n2&targetstorage="+mapping, resttest.Ann)
		if status != want || want == 403 && !strings.Contains(body, "/storage/secret") {
			t.Errorf("%s: %d %s, want %d", mapping, status, body, want)
		}
	}
}
