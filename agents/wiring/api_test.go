package wiring

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"testing"

	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/system"
)

// An api is what somebody has who knows a node by its API only.
type api struct {
	*node
	*resttest.Server
	headers string
}

// ask sends a request about the node's VMs and reads the data of the answer.
func (a *api) ask(verb, path, form string, into any) {
	a.Helper()
	values, err := url.ParseQuery(form)
	a.must(err)
	status, body := a.Ask(verb, "/api2/json/nodes/n1/qemu"+path, a.headers, values)
	if status != 200 {
		a.Fatalf("%s %s: %d %s", verb, path, status, body)
	}
	a.must(json.Unmarshal([]byte(body), &struct{ Data any }{into}))
}

// do asks for a task and waits for its good end.
func (a *api) do(verb, path, form string) {
	a.Helper()
	var upid string
	a.ask(verb, path, form, &upid)
	a.await(verb+" "+path, func() bool {
		f, err := task.Named(a.tree, "n1", upid)
		a.must(err)
		if f.Status != "" && !f.Fine() {
			a.Fatalf("%s %s: %s", verb, path, f.Status)
		}
		return f.Fine()
	})
}

// plans asks what a change would do to the running VM, which the agent that has it answers.
func (a *api) plans() {
	a.Helper()
	text, err := os.ReadFile(a.tree.Path(example))
	a.must(err)
	form := url.Values{"path": {example}, "text": {string(text) + "scsi5: none,media=cdrom\nballoon: 200\ncores: 2\n"}}
	await.Contains(a, "the plan", func() string { // which is unknown while QEMU is slow to answer
		status, body := a.Ask("POST", "/api2/json/etcpve/plan", a.headers, form)
		if status != 200 {
			a.Fatalf("%d %s", status, body)
		}
		return body
	}, "balloon", `"key":"cores"`)
}

// TestLifeOfAVMThroughTheAPI: real agents, a real guest, and nobody but the API.
func TestLifeOfAVMThroughTheAPI(t *testing.T) {
	system.Test(t)
	n := newNode(t)
	n.mounted()
	tree := resttest.In(t, n.tree.Dir())
	n.write("storage.cfg", fmt.Sprintf("dir: local\n\tpath %s/images\n\tcontent images\n", n.dir))
	n.begin()
	ticket, err := tree.Who.Ticket("root@pam")
	n.must(err)
	token, err := tree.Who.CSRFToken("root@pam")
	n.must(err)
	a := &api{node: n, Server: tree.Serve(n.env().newREST(slog.New(slog.DiscardHandler)).Methods),
		headers: "Content-Type: application/x-www-form-urlencoded\nCookie: PVEAuthCookie=" + url.QueryEscape(ticket) + "\nCSRFPreventionToken: " + token}

	a.do("POST", "", url.Values{
		"vmid": {"100"}, "name": {"first"}, "memory": {"256"}, "ostype": {"l26"}, "scsihw": {"virtio-scsi-pci"}, "scsi0": {"local:1,format=qcow2"}, "serial0": {"socket"}, "vga": {"serial0"},
		"args": {fmt.Sprintf(`-kernel %s/kernel -initrd %s/initrd.img -append "console=ttyS0 quiet no_timer_check mitigations=off panic=1"`, n.guest, n.guest)},
	}.Encode())
	a.do("POST", "/100/status/start", "")
	console := n.serial()
	n.await("the guest", func() bool { return strings.Contains(console.String(), "guest ready") })
	var status struct {
		Status, QMPStatus, Name string
		PID, VMID               int
		MaxDisk, MaxMem, Mem    int64
		Agent                   int
	}
	a.ask("GET", "/100/status/current", "", &status)
	if status.Status != "running" || status.QMPStatus != "running" || status.PID == 0 || status.VMID != 100 || status.MaxMem != 256<<20 || status.MaxDisk != 1<<30 || status.Mem == 0 {
		t.Errorf("%+v", status)
	}
	var said string
	a.ask("POST", "/100/monitor", "command=info+status", &said)
	if said != "VM status: running\n" {
		t.Errorf("%q", said)
	}
	a.ask("PUT", "/100/sendkey", "key=ret", nil)
	a.plans()

	a.ask("PUT", "/100/config", "name=second&onboot=1&scsi1=local:1", nil)
	var config struct {
		Name, SCSI1, Digest string
		OnBoot              int
	}
	a.ask("GET", "/100/config", "", &config)
	if config.Name != "second" || config.OnBoot != 1 || !strings.HasPrefix(config.SCSI1, "local:100/vm-100-disk-1.") || config.Digest == "" {
		t.Errorf("%+v", config)
	}
	n.await("the new disk", func() bool {
		a.ask("POST", "/100/monitor", "command=info+block", &said)
		return strings.Contains(said, "scsi1")
	})
	a.ask("PUT", "/100/unlink", "idlist=scsi1&force=1", nil)

	a.do("POST", "/100/snapshot", "snapname=before&vmstate=1")
	var snapshots []struct {
		Name, Parent string
		VMState      int
		Running      int
	}
	a.ask("GET", "/100/snapshot", "", &snapshots)
	if len(snapshots) != 2 || snapshots[0].Name != "before" || snapshots[0].VMState != 1 || snapshots[1].Parent != "before" || snapshots[1].Running != 1 {
		t.Errorf("%+v", snapshots)
	}
	a.do("POST", "/100/clone", "newid=101&name=copy&snapname=before")
	a.do("POST", "/100/status/suspend", "")
	await.Equal(t, "the status", func() string { // a QEMU that is slow to answer is shown as running
		a.ask("GET", "/100/status/current", "", &status)
		return status.QMPStatus
	}, "paused")
	a.do("POST", "/100/status/resume", "")
	a.do("POST", "/100/status/shutdown", "timeout=120&forceStop=1")
	a.do("DELETE", "/101", "")
	a.do("DELETE", "/100", "purge=1")
	var left []any
	if a.ask("GET", "", "", &left); len(left) != 0 {
		t.Errorf("%v", left)
	}
}

// TestMethodsOfTheAPIFitTogether: two that answer the same request would end the agent.
func TestMethodsOfTheAPIFitTogether(t *testing.T) {
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	if p.newREST(slog.New(slog.DiscardHandler)).Handler() == nil {
		t.Error("no handler")
	}
}
