package alerts

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"etcpve/agents/alerts/checks"
	"etcpve/agents/alerts/problem"
)

func TestAFindingAboutAMemberEndsWithItsRemoval(t *testing.T) {
	look := func(_ context.Context, s *checks.Snapshot) (all []problem.Finding, _ error) {
		if s.Definition == "with n3" {
			all = append(all, problem.Finding{Problem: problem.Problem{Condition: problem.ClockSkew, Node: "n3"}})
		}
		return all, nil
	}
	s := newScheduler([]checks.Check{{Name: "clocks", Every: time.Hour, IsAboutMembers: true, Look: look}}, "n1", slog.New(slog.DiscardHandler))
	now := time.Now()
	s.results(t.Context(), &checks.Snapshot{Now: now, Definition: "with n3"})
	if got := s.results(t.Context(), &checks.Snapshot{Now: now.Add(interval), Definition: "without"})["clocks"].findings; got != nil {
		t.Errorf("got %v, want no finding", got)
	}
}
