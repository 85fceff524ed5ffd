package gitops

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/view"
	"etcpve/fixtures/mounted"
)

func TestAnotherNodeTakesOver(t *testing.T) {
	s := newSite(t)
	s.configure("interval: 1\n")
	members := func(online int) {
		mounted.ShowMembers(t, s.Tree.Dir(), fmt.Sprintf(`{"nodename":"n2","cluster":{"name":"c","quorate":1},"nodelist":{"n1":{"online":%d},"n2":{"online":1}}}`, online))
	}
	members(1)
	s.push(vm100, "memory: 32\n")
	s.Node = "n2"
	s.must(os.MkdirAll(s.Tree.Path("nodes/n2"), 0o755))
	f := newFollower(s.Agent)
	planNow := func() []action {
		config, err := f.Desired(view.Of(s.Tree), "")
		s.must(err)
		seen, err := f.Observe(t.Context(), "", config)
		s.must(err)
		f.Track("", config, seen)
		return f.Plan(config, seen)
	}
	if got := planNow(); len(got) > 0 {
		t.Fatalf("n2 plans %v although n1 follows the repository", got)
	}
	f.heardAt = f.heardAt.Add(-2 * takeoverAfter)
	for _, a := range planNow() {
		s.must(f.Apply(t.Context(), "", a))
	}
	if st, _ := s.readState(); st.Node != "n2" {
		t.Fatalf("%s follows the repository after n1's agent fell silent, want n2", st.Node)
	}

	st, _ := s.readState()
	st.Node = "n1"
	s.must(s.saveState(&st))
	members(0)
	commit := s.push(vm100, "memory: 64\n")
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = s.Agent.Run(ctx) }) // it only ends with its context
	for reconcile.Read(s.Tree, definitions.GitOpsFile).Value("commit") != commit {
		s.must(ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}
	s.has(vm100, "memory: 64\n")

	s.must(os.Remove(s.Tree.Path("gitops.cfg")))
	for reconcile.Read(s.Tree, definitions.GitOpsFile).State != "" {
		s.must(ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}
}
