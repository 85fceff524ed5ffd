package access

import (
	"context"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"etcpve/cfs/layout/pvefs"
)

// newAgents returns agents of two nodes that share a tree, and who knows its callers.
func newAgents(t *testing.T) (*Agent, *Agent, *Authenticator) {
	t.Helper()
	tree := pvefs.At(t.TempDir())
	for _, dir := range []string{"nodes/n1", "nodes/n2", "priv/lock"} {
		if err := os.MkdirAll(tree.Path(dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	log := slog.New(slog.DiscardHandler)
	return NewAgent(Options{Tree: tree, Node: "n1", Log: log}), NewAgent(Options{Tree: tree, Node: "n2", Log: log}), NewAuthenticator(tree)
}

func read(t *testing.T, a *Agent, name string) string {
	t.Helper()
	text, err := os.ReadFile(a.Tree.Path(name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// see returns the plan of an agent.
func see(t *testing.T, a *Agent) []Replacement {
	t.Helper()
	plan, err := a.currentPlan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// age makes a file older.
func age(t *testing.T, a *Agent, name string, by time.Duration) {
	t.Helper()
	then := time.Now().Add(-by)
	if err := os.Chtimes(a.Tree.Path(name), then, then); err != nil {
		t.Fatal(err)
	}
}

func TestAgentMakesAKeyAndEnds(t *testing.T) {
	a, _, who := newAgents(t)
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	for deadline := time.Now().Add(time.Minute); len(see(t, a)) > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no key within a minute")
		}
	}
	end()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	ticket, err := who.Ticket("root@pam")
	if err != nil {
		t.Fatal(err)
	}
	if c, err := who.VerifyTicket(ticket); err != nil || c != Root {
		t.Errorf("%v, %v", c, err)
	}
}

func TestTheKeyIsReplacedOnceADay(t *testing.T) {
	a, b, who := newAgents(t)
	if err := a.Apply(t.Context(), publicKey, Replacement{}); err != nil {
		t.Fatal(err)
	}
	first := read(t, a, publicKey)
	ticket, err := who.Ticket("root@pam")
	if err != nil {
		t.Fatal(err)
	}
	for by, due := range map[time.Duration]bool{0: false, 23 * time.Hour: false, 25 * time.Hour: true, -time.Hour: false, -25 * time.Hour: true} {
		age(t, a, publicKey, by)
		if got := len(see(t, a)) > 0; got != due {
			t.Errorf("%s old: due %v", by, got)
		}
	}
	age(t, a, publicKey, 25*time.Hour)
	var both sync.WaitGroup
	for _, agent := range []*Agent{a, b} {
		both.Go(func() {
			if err := agent.Apply(t.Context(), publicKey, Replacement{}); err != nil {
				t.Error(err)
			}
		})
	}
	both.Wait()
	if read(t, a, oldPublicKey) != first || read(t, a, publicKey) == first {
		t.Error("the key was not replaced exactly once")
	}
	if c, err := who.VerifyTicket(ticket); err != nil || c != Root {
		t.Errorf("a ticket of before: %v, %v", c, err)
	}
}

// TestAnInterruptedReplacementIsDoneAgain leaves the files as they are after the
// second of three steps.
func TestAnInterruptedReplacementIsDoneAgain(t *testing.T) {
	a, _, who := newAgents(t)
	if err := a.replace(); err != nil {
		t.Fatal(err)
	}
	private := read(t, a, privateKey)
	if err := a.replace(); err != nil {
		t.Fatal(err)
	}
	if err := a.Tree.Save(privateKey, []byte(private)); err != nil {
		t.Fatal(err)
	}
	ticket, err := who.Ticket("root@pam")
	if err != nil {
		t.Fatal(err)
	}
	check := func() {
		t.Helper()
		if _, err := who.VerifyTicket(ticket); err != nil {
			t.Error(err)
		}
	}
	check()
	if len(see(t, a)) == 0 {
		t.Fatal("files that do not belong together are left so")
	}
	if err := a.Apply(t.Context(), publicKey, Replacement{}); err != nil {
		t.Fatal(err)
	}
	if len(see(t, a)) > 0 {
		t.Error("still not whole")
	}
	check()
}
