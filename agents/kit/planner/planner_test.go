package planner

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/reconcile"
)

type echo struct{}

func (echo) PlanFiles(ctx context.Context, files map[string][]byte) ([]reconcile.KeyPlan, error) {
	if len(files) == 0 {
		return nil, errors.New("no files")
	}
	return []reconcile.KeyPlan{{Key: fmt.Sprint(string(files["text"]), " ", files["empty"] == nil, " ", files["removed"] == nil)}}, nil
}

func TestAskReachesARunningAgentOnly(t *testing.T) {
	socket := filepath.Join(t.TempDir(), strings.Repeat("long", 40), "agent")
	for range 2 { // the second agent finds the socket of the first
		if _, err := Ask(t.Context(), socket, nil); err != ErrNotRunning {
			t.Errorf("without an agent: got %v, want %v", err, ErrNotRunning)
		}
		l, err := Listen(socket)
		if err != nil {
			t.Fatal(err)
		}
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { Serve(ctx, l, echo{}); close(ended) }()
		plans, err := Ask(ctx, socket, map[string][]byte{"text": []byte("x"), "empty": {}, "removed": nil})
		if err != nil || len(plans) != 1 || plans[0].Key != "x false true" {
			t.Errorf("got %v, %v; want the key %q", plans, err, "x false true")
		}
		if _, err := Ask(ctx, socket, nil); err == nil || err.Error() != "no files" {
			t.Errorf("got %v, want the agent's error", err)
		}
		end()
		<-ended
		l.Close()
	}
}
