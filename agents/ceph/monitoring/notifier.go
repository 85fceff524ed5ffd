package monitoring

import (
	"cmp"
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/layout/draft"
)

// NotifiedFile records the health of the last notification, as "version: 1" and "health: HEALTH_OK".
// The node that changes it sends the notification, so the cluster sends one.
const NotifiedFile = "ceph/notified-health"

const (
	lookInterval = 10 * time.Second
	// settleTime is how long a health must last to be notified. It hides the short warnings of a
	// restart, and the moment in which two nodes see different documents.
	settleTime = 30 * time.Second
)

// A Notifier sends a notification when the health in the Ceph agent's status has changed.
type Notifier struct {
	Tree, Node string
	Notify     func(context.Context, notification.Event) error
	Log        *slog.Logger

	seen     string
	since    time.Time
	recorded bool // seen is in NotifiedFile
}

// Run works until ctx ends.
func (n *Notifier) Run(ctx context.Context) error {
	for ticks := time.Tick(lookInterval); ; {
		select {
		case now := <-ticks:
			if err := n.look(ctx, now); err != nil {
				n.Log.Warn("notification about Ceph's health", "err", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// readHealth returns the health, which is empty if no agent reports it, and the lines that explain it.
func (n *Notifier) readHealth() (health string, details []string) {
	for _, line := range reconcile.Read(n.Tree, cephcluster.File).Lines() {
		switch subject, _, _ := strings.Cut(line.Key, " on "); {
		case subject == "health":
			var reason string
			if health, reason, _ = strings.Cut(line.Value, ": "); reason != "" {
				details = append(details, reason)
			}
		case subject == "capacity" || subject == "recovery" || strings.HasPrefix(subject, "check "):
			details = append(details, strings.TrimPrefix(subject, "check ")+": "+line.Value)
		}
	}
	return health, details
}

func (n *Notifier) look(ctx context.Context, now time.Time) error {
	health, details := n.readHealth()
	if health != n.seen {
		n.seen, n.since, n.recorded = health, now, false
	}
	if health == "" || n.recorded || now.Sub(n.since) < settleTime {
		return nil
	}
	var previous string
	err := draft.Edit(ctx, filepath.Join(n.Tree, NotifiedFile), 0o640, func(old string) (string, error) {
		if previous = reconcile.ParseDocument(old).Value("health"); previous == "" && health == unknown {
			return old, nil // the cluster is being created
		}
		return "version: 1\nhealth: " + health + "\n", nil
	})
	if n.recorded = err == nil; err != nil || cmp.Or(previous, "HEALTH_OK") == health || previous == "" && health == unknown {
		return err
	}
	title := "Ceph health is " + health
	if health == unknown {
		title = "Ceph does not answer"
	}
	if previous != "" {
		title += " (was " + previous + ")"
	}
	return n.Notify(ctx, notification.Event{
		Severity: cmp.Or(map[string]string{"HEALTH_OK": "info", "HEALTH_WARN": "warning"}[health], "error"),
		Fields:   map[string]string{"type": "ceph", "hostname": n.Node},
		Time:     now, Title: title, Text: strings.Join(append([]string{title + ".", ""}, details...), "\n"),
	})
}
