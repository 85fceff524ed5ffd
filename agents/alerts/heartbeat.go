package alerts

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"etcpve/agents/kit/reconcile"
)

// heartbeats requests the URLs by which a service outside the cluster notices its failure.
type heartbeats struct {
	ping     func(ctx context.Context, url string) error
	sent     map[string]time.Time // the last try, by ID
	attempts reconcile.Attempts[string, string]
}

func newHeartbeats(ping func(context.Context, string) error, log *slog.Logger) *heartbeats {
	h := &heartbeats{ping: ping, sent: map[string]time.Time{}}
	h.attempts.Log = log
	h.attempts.Ended = func(id string, err, previous error) {
		if err != nil && previous == nil {
			log.Warn("cannot send the heartbeat", "id", id, "err", err)
		}
	}
	h.attempts.Backoff = func(reconcile.Attempt[string]) time.Duration { return 0 } // the interval is the pause
	return h
}

// send begins the requests that are due, if this node is the sender.
func (h *heartbeats) send(ctx context.Context, all []heartbeatConfig, isSender bool, now time.Time) {
	if !isSender {
		all = nil
	}
	h.attempts.Forget(func(id string, _ reconcile.Attempt[string]) bool {
		return !slices.ContainsFunc(all, func(beat heartbeatConfig) bool { return beat.ID == id })
	})
	sent := map[string]time.Time{}
	for _, beat := range all {
		sent[beat.ID] = h.sent[beat.ID]
		if now.Add(interval/2).Sub(sent[beat.ID]).Abs() >= beat.Interval {
			sent[beat.ID] = now
			h.attempts.Go(ctx, beat.ID, beat.ID, func(ctx context.Context) error { return h.ping(ctx, beat.URL) })
		}
	}
	h.sent = sent
}
