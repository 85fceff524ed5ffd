package methods

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/node/systemd"
	"etcpve/agents/rest/resttest"
)

// TestDisksAreMountedForStorages: the unit names the file system that is on the disk then.
func TestDisksAreMountedForStorages(t *testing.T) {
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		t.Skip(err)
	}
	tree := resttest.NewTree(t)
	loop, m, asked := newLoop(t), &manager{}, ""
	tree.Put("etc/systemd/system/other.mount", "[Mount]\nWhat=x\n")
	o := Options{Tree: tree.Mount, Node: "n1", Run: host.System{}, Etc: tree.Mount.Path("etc"), Systemd: m,
		Use: func(_ context.Context, verb, path string, c *method.Call) (any, error) {
			asked += verb + " " + path + " " + c.Values["path"] + "\n"
			return []method.Record{{"storage": "a-b", "path": "/mnt/pve/a-b", "nodes": "n1,n2"}, {"storage": "other", "path": "/x", "nodes": "n1"}}, nil
		}}
	s, tasks := tree.Serve(Table(o)), Tasks(o)
	do := func(kind string, params map[string]string) error {
		return tasks[kind](t.Context(), task.Request{Type: kind, ID: "a-b", Params: params}, &task.Log{})
	}
	tree.Must(do(mountTask, map[string]string{"device": loop, "add_storage": "1"}))
	id, err := exec.Command("blkid", "--match-tag", "UUID", "--output", "value", loop).Output()
	tree.Must(err)
	if status, body := s.Ask("GET", "/api2/json/nodes/n1/disks/directory", resttest.Root, nil); status != 200 || strings.Count(body, "unitfile") != 1 ||
		!strings.Contains(body, `"device":"/dev/disk/by-uuid/`+strings.TrimSpace(string(id))+`","options":"defaults","path":"/mnt/pve/a-b","type":"ext4"`) {
		t.Errorf("%d %s", status, body)
	}
	tree.Must(do(unmountTask, map[string]string{"cleanup-config": "1", "cleanup-disks": "1"}))
	if err := do(unmountTask, nil); err == nil || !strings.Contains(err.Error(), "no disk is mounted at /mnt/pve/a-b") {
		t.Errorf("twice: %v", err)
	}
	const unit = `mnt-pve-a\x2db.mount`
	if got := strings.Join(m.told, "\n"); got != "enable "+unit+" true\ndaemon-reload\nstart "+unit+"\nstop "+unit+"\nenable "+unit+" false\ndaemon-reload" {
		t.Errorf("systemd was told:\n%s", got)
	}
	if asked != "POST /storage /mnt/pve/a-b\nGET /storage \nPUT /storage/a-b \n" {
		t.Errorf("asked for:\n%s", asked)
	}
	if out, err := exec.Command("blkid", "--probe", loop).Output(); err == nil {
		t.Errorf("left on the disk: %s", out)
	}
	m.err = systemd.ErrNotBooted
	if err := Tasks(o)[mountTask](t.Context(), task.Request{ID: "x", Params: map[string]string{"device": loop}}, &task.Log{}); err == nil || !strings.Contains(err.Error(), "systemd") {
		t.Errorf("without systemd: %v", err)
	}
}
