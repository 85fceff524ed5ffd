package methods

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
	storagemethods "etcpve/agents/storage/methods"
	"etcpve/fixtures/system"
	"etcpve/plugins"
)

// TestVolumeGroupsAreMadeAndRemoved with a file as a disk, and the storage on it.
func TestVolumeGroupsAreMadeAndRemoved(t *testing.T) {
	system.Test(t)
	for _, program := range []string{"vgcreate", "pvs", "sfdisk"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	tree := resttest.NewTree(t)
	loop := newLoop(t)
	group := "test" + strings.TrimPrefix(loop, "/dev/")
	storages := storagemethods.Table(storage.Catalog{Tree: tree.Mount, Node: "n1", Run: host.System{}, Plugins: plugins.Storage(host.System{}, tree.Mount), Locks: t.TempDir()}, nil)
	o := Options{Tree: tree.Mount, Node: "n1", Run: host.System{}, Use: func(ctx context.Context, verb, path string, c *method.Call) (any, error) {
		return method.Use(ctx, storages, verb, path, c)
	}}
	s, tasks := tree.Serve(Table(o)), Tasks(o)
	do := func(kind string, params map[string]string) error {
		return tasks[kind](t.Context(), task.Request{Type: kind, ID: group, Params: params}, &task.Log{})
	}
	tree.Must(do(initTask, map[string]string{"disk": loop})) // an empty table is no obstacle
	tree.Must(do(groupTask, map[string]string{"device": loop, "add_storage": "1"}))
	t.Cleanup(func() { _ = exec.Command("vgremove", "--force", group).Run() }) // it is gone, if all is well
	if text := tree.Read("storage.cfg"); !strings.Contains(text, "lvm: "+group) || !strings.Contains(text, "nodes n1") {
		t.Error(text)
	}
	if err := do(groupTask, map[string]string{"device": loop}); err == nil || !strings.Contains(err.Error(), "already in use (LVM)") {
		t.Errorf("taken twice: %v", err)
	}
	if status, body := s.Ask("GET", "/api2/json/nodes/n1/disks/lvm", resttest.Root, nil); status != 200 || !strings.Contains(body, `{"children":[{"free":62914560,"leaf":1,"name":"`+loop+`","size":62914560}],"free":62914560,"leaf":0,"name":"`+group+`"`) {
		t.Errorf("%d %s", status, body)
	}
	tree.Must(do(ungroupTask, map[string]string{"cleanup-config": "1", "cleanup-disks": "1"}))
	if text := tree.Read("storage.cfg"); strings.Contains(text, group) {
		t.Error(text)
	}
	if err := do(ungroupTask, nil); err == nil || !strings.Contains(err.Error(), "there is no volume group") {
		t.Errorf("removed twice: %v", err)
	}
	tree.Must(do(groupTask, map[string]string{"device": loop})) // which is empty again
	tree.Must(do(ungroupTask, nil))
}
