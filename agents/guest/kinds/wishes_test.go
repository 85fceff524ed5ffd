package kinds

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// agent looks after the VMs of a node n1.
func agent(tree pvefs.Tree, log *slog.Logger) *Allocator {
	return &Allocator{Tree: tree, Node: "n1", Kinds: []layout.Kind{layout.QEMU}, Catalog: storage.Catalog{Tree: tree, Node: "n1"}, Log: log}
}

func TestAGuestWithoutAnIdentityGetsOne(t *testing.T) {
	conf, _ := guest.Parse(layout.QEMU, 100, "memory: 32\n")
	if got, want := fmt.Sprint(agent(pvefs.Tree{}, nil).Plan(Wanted{Config: conf}, Tracked{})), "[record the guest's volumes and addresses]"; got != want {
		t.Errorf("plan %s, want %s", got, want)
	}
}

func TestPlanAsksForWhatIsNotThereYet(t *testing.T) {
	for _, c := range []struct{ name, conf, want string }{
		{"nothing", "memory: 32\nscsi0: local:100/vm-100-disk-0.qcow2,size=1G\nide2: none,media=cdrom\n", ""},
		{"a disk", "scsi0: local:100/vm-100-disk-0.qcow2\nscsi1: local:32,discard=on\n", "create scsi1 as local:32"},
		{"a part of a GiB", "virtio0: local:0.5\n", "create virtio0 as local:0.5"},
		{"several", "efidisk0: local:1,efitype=4m\nide2: local:cloudinit\nscsi0: local:1\n", "create efidisk0 as local:1, ide2 as local:cloudinit, scsi0 as local:1"},
		{"a NIC", "net0: virtio=BC:24:11:00:00:01\nnet1: virtio,bridge=vmbr0\n", "create a MAC address for net1"},
		{"a NIC that waits", "memory: 32\n\n[PENDING]\nnet1: virtio,bridge=vmbr0\n", "create a MAC address for net1"},
		{"locked", "lock: backup\nscsi1: local:32\n", ""},
		{"waiting", "memory: 32\n\n[PENDING]\nscsi1: local:32\n", "create scsi1 as local:32"},
		{"in a snapshot", "memory: 32\n\n[before]\nscsi1: local:32\n", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			conf, problems := guest.Parse(layout.QEMU, 100, c.conf)
			if len(problems) > 0 {
				t.Fatal(problems)
			}
			known := inventory.Summarize(conf)
			known.Identity[inventoryfile.IDKey] = "some"
			tracked := Tracked{Record: inventory.Record{Volumes: known.Volumes, Drives: known.Drives, Identity: known.Identity}}
			if got := strings.Trim(fmt.Sprint(agent(pvefs.Tree{}, nil).Plan(Wanted{Config: conf}, tracked)), "[]"); got != c.want {
				t.Errorf("plan %q, want %q", got, c.want)
			}
		})
	}
}

// TestAWishIsAskedForOnce has a task agent beside it, whose only verb notes what
// it is asked for and puts a name into the file, as the real one does.
func TestAWishIsAskedForOnce(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	conf := "nodes/n1/qemu-server/100.conf"
	for _, dir := range []string{tree.Path(filepath.Dir(conf)), tree.Path(task.Dir("n1"))} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	var mu sync.Mutex
	var asked []string
	log := slog.New(slog.DiscardHandler)
	tasks, err := task.New(task.Options{Tree: tree, Node: "n1", LogDir: t.TempDir(), Log: log, Handlers: map[string]task.Handler{
		"qmconfig": func(_ context.Context, r task.Request, _ *task.Log) error {
			mu.Lock()
			defer mu.Unlock()
			asked = append(asked, r.ID+" scsi1="+r.Params["scsi1"])
			return tree.Save(conf, []byte("scsi1: local:100/vm-100-disk-0.qcow2\n"))
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var agents sync.WaitGroup
	defer agents.Wait()
	defer cancel()
	for _, run := range []func(context.Context) error{tasks.Run, agent(tree, log).Run} {
		agents.Go(func() {
			if err := run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	if err := tree.Save(conf, []byte("scsi1: local:32,discard=on\n")); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
		text, _ := os.ReadFile(tree.Path(conf))
		if strings.Contains(string(text), "vm-100-disk-0") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the file still says %q", text)
		}
	}
	cancel()
	agents.Wait()
	if got := fmt.Sprint(asked); got != "[100 scsi1=local:32,discard=on]" {
		t.Errorf("asked for %s", got)
	}
}
