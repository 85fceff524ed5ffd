// Package gitops keeps the configuration tree in step with a branch of a git repository; see
// etcpve-gitops(7) and DESIGN.md.
//
// It turns commits into transactions and reports local changes. Package treesync compares the
// files, and the program pvegit speaks to the repository.
package gitops

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/kit/audit"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/plan"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// An Agent runs on every node. The one that the state file names follows the repository.
type Agent struct {
	Tree    pvefs.Tree
	Node    string
	Program string // pvegit
	Cache   string // the directory for this node's copy of the repository
	Plan    plan.Func
	Notify  func(context.Context, notification.Event) error
	Speed   int // makes the takeover that many times faster, for tests
	Log     *slog.Logger

	// Only the round that is running uses these.
	applied   gitcall.Snapshot // of the commit appliedAs, if that is set
	appliedAs string
	folded    foldedCommits
	failures  int // fetches that have failed in a row

	conflicts   []string // with local edits, of the commits up to the head
	conflictsAt string   // that head, and its branch

	notices sync.WaitGroup
}

// notifyTimeout limits the delivery of one notification.
const notifyTimeout = time.Minute

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	f := newFollower(a)
	defer a.notices.Wait()
	defer f.rounds.Wait()
	return reconcile.NewLoop(f, reconcile.Options{
		Name: "gitops", Tree: a.Tree, Node: a.Node, Log: a.Log, Keys: reconcile.OneKey(definitions.GitOpsFile), Events: f.roundEnded,
	}).Run(ctx)
}

// Priorities in the cluster log, by severity.
var priorities = map[string]int{"error": 3, "warning": 4, "notice": 5}

// tell reports an event in the cluster log and as a notification. A slow mail server delays no commit.
func (a *Agent) tell(ctx context.Context, severity, title, text string) {
	a.Log.Warn(title, "agent", "gitops", "reason", text)
	audit.Log(a.Tree, "gitops", priorities[severity], user.Root, title+": "+text)
	e := notification.Event{Severity: severity, Time: time.Now(), Title: title, Text: text, Fields: map[string]string{"type": "gitops", "hostname": a.Node}}
	a.notices.Go(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), notifyTimeout)
		defer cancel()
		if err := a.Notify(ctx, e); err != nil {
			a.Log.Warn("the notification was not sent", "agent", "gitops", "err", err)
		}
	})
}
