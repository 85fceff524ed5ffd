package reconcile

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

type echoPlanner struct{}

func (echoPlanner) PlanFiles(ctx context.Context, files map[string][]byte) ([]KeyPlan, error) {
	if len(files) == 0 {
		return nil, errors.New("no files")
	}
	return []KeyPlan{{Key: fmt.Sprint(string(files["text"]), " ", files["empty"] == nil, " ", files["removed"] == nil)}}, nil
}

func TestAskReachesARunningAgentOnly(t *testing.T) {
	socket := filepath.Join(t.TempDir(), strings.Repeat("long", 40), "agent")
	for range 2 { // the second agent finds the socket of the first
		if _, err := AskForPlan(t.Context(), socket, nil); err != ErrNotRunning {
			t.Errorf("without an agent: got %v, want %v", err, ErrNotRunning)
		}
		l, err := ListenForPlans(socket)
		if err != nil {
			t.Fatal(err)
		}
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { ServePlans(ctx, l, echoPlanner{}); close(ended) }()
		plans, err := AskForPlan(ctx, socket, map[string][]byte{"text": []byte("x"), "empty": {}, "removed": nil})
		if err != nil || len(plans) != 1 || plans[0].Key != "x false true" {
			t.Errorf("got %v, %v; want the key %q", plans, err, "x false true")
		}
		if _, err := AskForPlan(ctx, socket, nil); err == nil || err.Error() != "no files" {
			t.Errorf("got %v, want the agent's error", err)
		}
		end()
		<-ended
		l.Close()
	}
}
