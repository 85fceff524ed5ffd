package bulk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) { methodtest.Check(t, Table(Options{}), nil) }

// TestManyGuestsInTheirOrder: the failure of one keeps nobody else from it.
func TestManyGuestsInTheirOrder(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("nodes/n1/qemu-server/100.conf", "onboot: 1\nstartup: order=2\n")
	tree.Put("nodes/n1/qemu-server/101.conf", "onboot: 1\nstartup: order=1,down=9\n")
	tree.Put("nodes/n1/qemu-server/102.conf", "\n")
	tree.Put("nodes/n1/qemu-server/105.conf", "\n")
	tree.Put("nodes/n1/lxc/103.conf", "onboot: 1\n")
	tree.Put("nodes/n2/qemu-server/104.conf", "onboot: 1\n")
	tree.Put("nodes/n1/qemu-server/106.conf", "onboot: 1\n")
	tree.Put("nodes/n1/qemu-server/107.conf", "\n")
	tree.Put("ha/resources.cfg", "vm: 106\n\nct: 103\n\tstate ignored\n")
	for _, vmid := range []string{"100", "101", "103", "106"} {
		tree.Put("power/"+vmid, "running\n")
	}
	var mu sync.Mutex
	var used []string
	o := Options{Tree: tree.Mount, Node: "n1", Logs: tree.Mount.Path("logs"), Use: func(_ context.Context, verb, path string, c *method.Call) error {
		mu.Lock()
		defer mu.Unlock()
		used = append(used, strings.TrimPrefix(path, "/nodes/n1/")+" "+strings.Trim(fmt.Sprint(c.Values), "map[]"))
		if strings.Contains(path, "/100/") {
			return errors.New("it is stuck")
		}
		if strings.Contains(path, "/105/") {
			return errors.New([]string{"interrupted: its agent ended", "VM 105 already running"}[len(used)-1])
		}
		if strings.Contains(path, "/107/") {
			return errors.New("VM 107 already running")
		}
		return nil
	}}
	agent, err := task.New(task.Options{Tree: tree.Mount, Node: "n1", LogDir: o.Logs, Handlers: Tasks(o), Log: slog.New(slog.DiscardHandler)})
	tree.Must(err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- agent.Run(ctx) }()
	defer func() {
		cancel()
		tree.Must(<-done)
	}()
	for _, c := range []struct {
		request task.Request
		want    []string
		failed  string
	}{
		{task.Request{Type: "startall"}, []string{"qemu/101/status/start ", "qemu/100/status/start ", "lxc/103/status/start "}, "1 of 3 guests"},
		{task.Request{Type: "startall", Params: map[string]string{"vms": "102"}}, []string{"qemu/102/status/start "}, ""},
		{task.Request{Type: "startall", Params: map[string]string{"vms": "105"}}, []string{"qemu/105/status/start ", "qemu/105/status/start "}, ""},
		{task.Request{Type: "stopall", Params: map[string]string{"vms": "101,103", "max-workers": "1"}},
			[]string{"lxc/103/status/shutdown forceStop:1 timeout:180", "qemu/101/status/shutdown forceStop:1 timeout:9"}, ""},
		{task.Request{Type: "startall", Params: map[string]string{"vms": "106,107"}}, []string{"qemu/106/status/start ", "qemu/107/status/start "}, ""},
		{task.Request{Type: "stopall", Params: map[string]string{"timeout": "0", "max-workers": "1"}},
			[]string{"lxc/103/status/shutdown forceStop:1", "qemu/100/status/shutdown forceStop:1", "qemu/101/status/shutdown forceStop:1"}, "1 of 3 guests"},
		{task.Request{Type: Spread + "migrateall", Params: map[string]string{"vms": "101", "target": "n2"}}, []string{"qemu/101/migrate online:1 target:n2 with-conntrack-state:1"}, ""},
	} {
		used = nil
		err := task.Ask(t.Context(), tree.Mount, "n1", c.request)
		if !slices.Equal(used, c.want) || c.failed == "" && err != nil || c.failed != "" && (err == nil || !strings.Contains(err.Error(), c.failed)) {
			t.Errorf("%+v: %q, %v", c.request, used, err)
		}
	}
}

func TestLimitsOfTheClusterHold(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("datacenter.cfg", "max_workers: 7\n")
	o := Options{Tree: tree.Mount, Node: "n1"}
	if n := o.workers(action{workers: 1}, task.Request{}); n != 7 {
		t.Errorf("%d workers", n)
	}
	tree.Serve(Table(o)).Want([][3]string{{"POST /cluster/bulk-action/guest/suspend vms=100&to-disk=1&statestorage=local", "", `null,"message":"Permission check failed (/storage/local`}})
}

// TestEachGuestIsCheckedForTheUser has a user with rights on everything but one guest.
func TestEachGuestIsCheckedForTheUser(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("user.cfg", "user:ann@pve:1:0:\ntoken:ann@pve!ci:0:0:\nacl:1:/:ann@pve:PVEVMUser:\nacl:1:/vms/101:ann@pve:NoAccess:\n")
	tree.Put("nodes/n1/qemu-server/100.conf", "onboot: 1\n")
	tree.Put("nodes/n1/qemu-server/101.conf", "onboot: 1\n")
	used := make(chan string, 2)
	o := Options{Tree: tree.Mount, Node: "n1", Logs: t.TempDir(), As: tree.Who.As, Use: func(_ context.Context, _, path string, c *method.Call) error {
		used <- fmt.Sprint(path, " as ", c.Caller, ", may configure disks: ", c.Can("/vms/100", "VM.Config.Disk"))
		return nil
	}}
	const denied = `null,"message":"Permission check failed (`
	tree.Serve(Table(o)).Want([][3]string{
		{"POST /nodes/n1/startall vms=100,101", "", denied + "/vms/101"},
		{"POST /cluster/bulk-action/guest/shutdown vms=101", "", denied + "/vms/101"},
		{"POST /nodes/n1/suspendall vms=100", "", denied + "/vms/100, VM.Config.Disk"},
		{"POST /nodes/n1/migrateall target=n2", "", denied + "/, VM.Migrate"},
	})
	tree.Must(Tasks(o)["startall"](t.Context(), task.Request{User: "ann@pve!ci"}, new(task.Log)))
	if got, want := <-used, "/nodes/n1/qemu/100/status/start as ann@pve!ci, may configure disks: false"; got != want || len(used) > 0 {
		t.Errorf("got %q and %d more, want only %q", got, len(used), want)
	}
}
