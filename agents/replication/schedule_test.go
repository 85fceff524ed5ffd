package replication_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication"
	"etcpve/agents/replication/schedule"
)

func TestAFailingJobWaitsLongerEachTime(t *testing.T) {
	w := &world{Node: "n1", Online: []string{"n2"}, EverySync: `fails with the message "no way to n2"`}
	w.begin()
	var notified []int
	w.s.Notify = func(_ context.Context, _ replication.Job, s schedule.State) {
		notified = append(notified, s.Failures)
	}
	job := replication.Job{Job: replica.Job{ID: "100-0", VMID: 100, Target: "n2"}}
	var tries []int64
	for now := int64(900); len(tries) < 200; now += 60 {
		if len(w.s.Due([]replication.Job{job}, w.Load, now)) > 0 {
			if err := w.s.Run(t.Context(), job, now); fmt.Sprint(err) != "no way to n2" {
				t.Fatalf("got %v, want the failure of the sync", err)
			}
			tries = append(tries, now)
		}
	}
	if want := []int64{900, 1200, 1800, 2700, 4500, 6300, 8100, 9900}; !slices.Equal(tries[:8], want) {
		t.Errorf("tried at %v, want %v", tries[:8], want)
	}
	if want := []int{1, 2, 3, 48, 96, 192}; !slices.Equal(notified, want) {
		t.Errorf("notified of the failures %v, want %v", notified, want)
	}
	w.Online = nil
	if next := w.s.Next(job, w.states[job.ID]); next != 0 {
		t.Errorf("due at %d while the target is offline, want 0", next)
	}
	job.Requested = true
	if next := w.s.Next(job, w.states[job.ID]); next != 1 {
		t.Errorf("due at %d after a request, want 1", next)
	}
}
