package verbs

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/task"
)

func TestStopRunsThePreStopHook(t *testing.T) {
	n := newNode(t)
	script, err := n.Catalog.Path("local:snippets/hook")
	n.must(err)
	n.must(os.MkdirAll(filepath.Dir(script), 0o755))
	n.must(os.WriteFile(script, []byte("#!/bin/sh\n[ $2 = post-stop ] || echo $2 >> $0.log\n"), 0o755))
	n.do(Create, 100, blank("hookscript", "local:snippets/hook")...)
	n.do(Start, 100)
	n.do(Stop, 100)
	got, err := os.ReadFile(script + ".log")
	if want := "pre-start\npost-start\npre-stop\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// hooked creates VM 100 with a hookscript that waits while the returned path exists with its phase as the ending.
func (n *scene) hooked(last string) (script string) {
	script, err := n.Catalog.Path("local:snippets/hook")
	n.must(err)
	n.must(os.MkdirAll(filepath.Dir(script), 0o755))
	n.must(os.WriteFile(script, []byte("#!/bin/sh\nwhile [ -e $0.$2 ]; do sleep 0.02; done\n"+last+"\n"), 0o755))
	n.do(Create, 100, blank("hookscript", "local:snippets/hook")...)
	return script
}

func (n *scene) awaitHook(phase guestkit.Phase) {
	n.until("the status names "+string(phase), func() bool { return phase.IsAwaited(n.Said(100)) })
}

func TestAFailedPostStartIsInTheLogAndTheStatus(t *testing.T) {
	n := newNode(t)
	n.hooked("[ $2 != post-start ]")
	if log := n.do(Start, 100); !strings.Contains(log, "warning: hookscript: post-start:") {
		t.Errorf("the task's log lacks the failure:\n%s", log)
	}
	n.until("the status has the failure", func() bool { return strings.Contains(strings.Join(n.Said(100).Values("warning"), " "), "post-start") })
}

func TestStartHooksOutlastTimeoutsAndEndWithTheirTaskOrAStop(t *testing.T) {
	n := newNode(t)
	script := n.hooked("")
	n.must(errors.Join(os.WriteFile(script+".pre-start", nil, 0o600), os.WriteFile(script+".post-start", nil, 0o600)))
	asking := task.Asking{Tree: n.Tree, Node: "n1"}
	start := func(ctx context.Context) <-chan error {
		ended := make(chan error, 1)
		go func() { ended <- asking.Do(ctx, task.Request{Type: Start, ID: "100"}) }()
		return ended
	}
	ctx, stopTask := context.WithCancel(t.Context())
	defer stopTask()
	ended := start(ctx)
	n.awaitHook(guestkit.PreStart)
	polls := 0
	n.must(n.AwaitAgent(t.Context(), 100, time.Now(), time.Second, 100*time.Millisecond, func(context.Context) bool { polls++; return polls > 12 }))
	n.must(os.Remove(script + ".pre-start"))
	n.awaitHook(guestkit.PostStart)
	stopTask()
	<-ended
	n.until("the VM runs without its hookscript", func() bool {
		said := n.Said(100)
		return said.Value("guest") == "running" && !guestkit.PostStart.IsAwaited(said)
	})
	n.do(Stop, 100)

	ended = start(t.Context())
	n.awaitHook(guestkit.PostStart)
	n.do(Stop, 100)
	<-ended
	n.until("the VM is off", func() bool { said := n.Said(100); return said.Value("guest") == "stopped" && len(said.Pending) == 0 })
}
