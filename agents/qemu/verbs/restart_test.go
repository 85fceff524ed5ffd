package verbs

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"etcpve/agents/backup"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/task"
)

// A VM without a system does not hear its power button, so it shuts down when the test quits its QEMU.
func TestAVMThatATaskShutsDownForItsWork(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("virtio0", "local:0.01")...)
	// begin returns when the VM has been asked to shut down.
	begin := func(ctx context.Context, r task.Request) <-chan error {
		ended := make(chan error, 1)
		go func() { ended <- task.Asking{Tree: n.Tree, Node: "n1"}.Do(ctx, r) }()
		n.until("the VM is asked to shut down", func() bool { r, _, _ := n.Record(100); return !r.Stopping.IsZero() })
		return ended
	}
	awaitTasks := func() {
		n.until("the task has ended", func() bool {
			isWorking, err := task.IsWorkingOn(n.Tree, "n1", "100", func(string) bool { return true })
			return err == nil && !isWorking
		})
	}
	quit := func() { _ = n.Command(t.Context(), 100, "quit", nil, nil) } // QEMU may exit before it answers
	for _, r := range []task.Request{
		{Type: Reboot, ID: "100"},
		{Type: backup.Task, ID: "100", Params: map[string]string{"vmid": "100", "storage": "local", "mode": "stop"}},
	} {
		t.Log(r.Type, "is stopped, and the VM obeys afterwards")
		n.do(Start, 100)
		first, _, err := n.Process(100)
		n.must(err)
		ctx, stop := context.WithCancel(t.Context())
		ended := begin(ctx, r)
		stop()
		<-ended
		awaitTasks()
		quit()
		n.until("the VM runs again", func() bool { p, runs, _ := n.Process(100); return runs && p != first })
		n.status(100, "running")

		t.Log(r.Type, "goes on, and somebody asks for 'stopped'")
		ended = begin(t.Context(), r)
		n.until("the task has noted its write", func() bool {
			f, _ := task.Find(n.Tree, "n1", "power-written", power.LastWrite(n.Tree, 100))
			return f.Name != ""
		})
		n.must(n.Power(t.Context(), 100, power.Stopped))
		quit()
		n.must(<-ended)
		if !power.IsOff(n.Tree, 100) {
			t.Fatalf("%s has started the VM, want it to stay off", r.Type)
		}
		n.until("the VM is off", func() bool { _, runs, _ := n.Process(100); return !runs })
	}
}

func TestAStopDuringARebootLeavesTheVMOff(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank()...)
	n.do(Start, 100)
	ended := make(chan string, 1)
	go func() {
		log, err := n.task(Reboot, 100)
		ended <- fmt.Sprint(log, err)
	}()
	n.until("the task has noted its write", func() bool {
		f, _ := task.Find(n.Tree, "n1", "power-written", power.LastWrite(n.Tree, 100))
		return f.Name != ""
	})
	n.do(Stop, 100, "overrule-shutdown", "1")
	if log := <-ended; !strings.Contains(log, "was not rebooted") || !power.IsOff(n.Tree, 100) {
		t.Errorf("the reboot has to leave the VM off and say so:\n%s", log)
	}
	n.status(100, "stopped")
}
