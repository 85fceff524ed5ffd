package kinds

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/snapshot"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

// A toy is a kind of guest that runs nothing: it has what every kind has to bring, and no
// more. Its guests run while they are in its map.
type toy struct {
	conf.Files
	on   map[uint32]bool
	said *[]string
}

func (k toy) note(what string) { *k.said = append(*k.said, string(k.Kind)+" "+what) }

func (k toy) Start(_ context.Context, vmid uint32) error {
	k.on[vmid] = true
	k.note("start")
	return nil
}

func (k toy) Stop(_ context.Context, vmid uint32, _ func(string, ...any)) error {
	delete(k.on, vmid)
	k.note("stop")
	return nil
}

func (k toy) Running(_ context.Context, vmid uint32) (bool, error) { return k.on[vmid], nil }

func (k toy) Freeze(_ context.Context, _ uint32, thaw bool) error {
	k.note(map[bool]string{false: "freeze", true: "thaw"}[thaw])
	return nil
}

func (k toy) Devices(context.Context, uint32) (map[string]string, error) { return nil, nil }

func (k toy) Driver() job.Driver       { return k }
func (k toy) Agent() (Agent, error)    { return nil, errors.New("not asked for here") }
func (k toy) Methods() []method.Method { return nil }

func (k toy) job(vmid uint32, params map[string]string, log *task.Log) job.Job {
	return job.Job{Files: k.Files, Catalog: storage.Catalog{Tree: k.Tree, Node: k.Node}, Guest: k, VMID: vmid, Params: params, Log: log}
}

func (k toy) Tasks() (Tasks, error) {
	return Work{Kind: k.Kind, Job: k.job,
		Guest:     func(j job.Job) verbs.Work { return verbs.Work{Job: j} },
		Snapshots: func(j job.Job) snapshot.Work { return snapshot.Work{Job: j} },
	}.Tasks(map[string]Verb{"resize": func(context.Context, job.Job) error { k.note("resize"); return nil }}, nil), nil
}

// TestASecondKindBringsOnlyItsOwn has the node do with two kinds what it does with one.
func TestASecondKindBringsOnlyItsOwn(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	for path, text := range map[string]string{
		"nodes/n1/qemu-server/100.conf": "onboot: 1\nstartup: order=1\n",
		"nodes/n1/lxc/101.conf":         "onboot: 1\nstartup: order=2\n",
		"nodes/n1/qemu-server/102.conf": "onboot: 1\nstartup: order=3\n",
		"power/none":                    "", "nodes/n1/tasks/none": "",
		".status/nodes/n1/qemu-server/100.conf": "guest: running\n", // the boot waits for each
		".status/nodes/n1/lxc/101.conf":         "guest: running\n",
		".status/nodes/n1/qemu-server/102.conf": "guest: running\n",
	} {
		path = tree.Path(path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o640)); err != nil {
			t.Fatal(err)
		}
	}
	guestlist.Write(t, tree)
	var said []string
	table := Table{}
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		table[kind] = toy{conf.Files{Tree: tree, Node: "n1", Kind: kind}, map[uint32]bool{}, &said}
	}

	log := slog.New(slog.DiscardHandler)
	boot := func(kind layout.Kind) *power.Boot {
		return &power.Boot{Tree: tree, Node: "n1", Kind: kind, Kinds: table.Names(), File: filepath.Join(t.TempDir(), "boot-id"), ID: "now", Began: time.Now(), Log: log}
	}
	var woken []uint32
	boot(layout.LXC).Run(t.Context(), func(vmid uint32) error { woken = append(woken, vmid); return nil })
	if !slices.Equal(woken, []uint32{101}) {
		t.Errorf("the agent of containers was told of %v", woken)
	}
	for vmid, kind := range map[uint32]layout.Kind{100: layout.QEMU, 101: layout.LXC, 102: layout.QEMU} {
		if state, err := boot(kind).Asks(vmid); state != power.Running || err != nil {
			t.Errorf("guest %d after the boot: %q, %v", vmid, state, err)
		}
		if err := table[kind].Driver().Start(t.Context(), vmid); err != nil {
			t.Fatal(err)
		}
	}
	leave := boot("")
	var off []uint32
	err := leave.Leave(t.Context(), func(kind layout.Kind, vmid uint32) bool {
		if table.Runs(kind, vmid) && leave.Leaves(vmid) {
			off = append(off, vmid)
			_ = table[kind].Driver().Stop(t.Context(), vmid, t.Logf)
		}
		return table.Runs(kind, vmid)
	})
	if err != nil || !slices.Equal(off, []uint32{102, 101, 100}) {
		t.Errorf("guests went off as %v, %v; want the order of all kinds", off, err)
	}

	tasks, err := table.Tasks(tree, "n1")
	if err != nil {
		t.Fatal(err)
	}
	said = nil
	if err := table[layout.LXC].Driver().Start(t.Context(), 101); err != nil {
		t.Fatal(err)
	}
	agent, err := task.New(task.Options{Tree: tree, Node: "n1", LogDir: t.TempDir(), Handlers: tasks.Handlers, Repairs: tasks.Repairs, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = agent.Run(t.Context()) })
	t.Cleanup(running.Wait)
	for _, r := range []task.Request{
		{Type: "vzsnapshot", ID: "101", Params: map[string]string{"snapname": "before"}},
		{Type: "resize", ID: "101", Params: map[string]string{"disk": "rootfs", "size": "+1M"}},
		{Type: "resize", ID: "100", Params: map[string]string{"disk": "scsi0", "size": "+1M"}},
		{Type: "qmdestroy", ID: "102"},
	} {
		if err := (task.Asking{Tree: tree, Node: "n1"}).Do(t.Context(), r); err != nil {
			t.Errorf("%s %s: %v", r.Type, r.ID, err)
		}
	}
	if want := []string{"lxc start", "lxc freeze", "lxc thaw", "lxc resize", "qemu resize"}; !slices.Equal(said, want) {
		t.Errorf("drivers were asked for %q, want %q", said, want)
	}
	c, err := table[layout.LXC].(toy).Load(t.Context(), 101)
	if err != nil || c.Snapshots["before"] == nil {
		t.Errorf("the container has no snapshot: %v", err)
	}
	if _, err := os.Stat(tree.Path("nodes/n1/qemu-server/102.conf")); !os.IsNotExist(err) {
		t.Errorf("VM 102 is still there: %v", err)
	}
}
