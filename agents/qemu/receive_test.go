package qemu

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"etcpve/agents/guest/power"
)

// A qcow2 image with lazy reference counts shows what Ceph's image lock depends on: whether QEMU closed it.
func TestDiscardLetsQEMUCloseItsDisks(t *testing.T) {
	n := newNode(t)
	volume := n.image("vm-100-disk-0.qcow2")
	path := filepath.Join(n.images, "images/100/vm-100-disk-0.qcow2")
	n.must(exec.Command("qemu-img", "create", "-f", "qcow2", "-o", "lazy_refcounts=on", path, "16M").Run())
	isOpenForWriting := func() bool {
		info, err := exec.Command("qemu-img", "info", "--force-share", "--output=json", path).Output()
		n.must(err)
		return strings.Contains(string(info), `"dirty-flag": true`)
	}
	n.conf(append(small, "scsi0: "+volume+",cache=unsafe")...) // a flush to a busy disk can outlast quitWait
	n.power(power.Running)
	n.begin()
	n.awaitStatus("guest", "running")
	n.stop() // or the agent would start the VM again
	n.qmp("human-monitor-command", map[string]any{"command-line": `qemu-io -d scsi0 "write 0 64k"`}, nil)
	if !isOpenForWriting() {
		t.Fatal("a write did not set the image's dirty flag")
	}
	n.must(n.agent.Discard(t.Context(), 100))
	if isOpenForWriting() {
		t.Error("the image is still dirty: QEMU was killed before it had closed the image")
	}
}

// releasing notes the volumes that a VM had at the beginning of a piece of work, and no longer at its end.
type releasing struct {
	Volumes
	released *sync.Map
}

func (r releasing) Use(ctx context.Context, has func() []string) (context.Context, func() error) {
	had := has()
	return ctx, func() error {
		for _, volume := range had {
			if !slices.Contains(has(), volume) {
				r.released.Store(volume, true)
			}
		}
		return nil
	}
}

func TestDiscardDeactivatesTheVolumes(t *testing.T) {
	n, released := newNode(t), &sync.Map{}
	n.volumes = func(v Volumes) Volumes { return releasing{v, released} }
	volume := n.image("vm-100-disk-0.raw")
	n.conf(append(small, "scsi0: "+volume)...)
	n.power(power.Running)
	n.begin()
	n.awaitStatus("guest", "running")
	n.stop() // or the agent would start the VM again
	released.Clear()
	n.must(n.agent.Discard(t.Context(), 100))
	if _, ok := released.Load(volume); !ok {
		t.Errorf("the node keeps %s active after the VM has left", volume)
	}
}
