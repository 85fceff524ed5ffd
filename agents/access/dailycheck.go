package access

import (
	"context"
	"fmt"
	"time"

	"etcpve/agents/kit/audit"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/view"
)

const (
	checkInterval = 24 * time.Hour
	firstRetry    = time.Minute // after a failed check; it doubles up to maxRetry
	maxRetry      = time.Hour
)

// A dailyCheck runs CheckUsers for each directory, on one node: when it starts, when the settings of a realm's
// search change, and then once a day.
type dailyCheck struct{ Options }

// A checkState is the outcome of the last check of a realm.
type checkState struct {
	searchKey string
	next      time.Time
	failures  int // in a row
}

// run works until ctx ends.
func (c dailyCheck) run(ctx context.Context) {
	states := map[string]checkState{}
	for ctx.Err() == nil {
		if err := c.checkDue(ctx, states); err != nil {
			c.Log.Warn("cannot check the users of directories", "err", err)
		}
		wait.Pause(ctx, wait.UntilNext(time.Minute))
	}
}

func (c dailyCheck) checkDue(ctx context.Context, states map[string]checkState) error {
	all, err := ReadRealms(c.Tree)
	if err != nil {
		return err
	}
	for _, config := range all {
		last := states[config.ID]
		isDue := last.searchKey != config.searchKey() || !time.Now().Before(last.next)
		kind, isDirectory := c.Realms[config.Type].(Directory)
		if !isDirectory || !isDue || config.Err != nil {
			continue
		}
		isMine, err := reconcile.IsFirstNode(view.Of(c.Tree), c.Node, nil)
		if err != nil {
			return err
		}
		if isMine {
			states[config.ID] = c.check(ctx, kind.With(config).(Directory), config, last.failures)
		}
	}
	return nil
}

// check runs one, and writes its changes and the first of a series of failures into the cluster log.
func (c dailyCheck) check(ctx context.Context, d Directory, config RealmConfig, failures int) checkState {
	changes, err := CheckUsers(ctx, c.Tree, d, config)
	for _, line := range changes {
		audit.Log(c.Tree, clusterlog.Access, clusterlog.Info, Root.User, line)
	}
	if err == nil {
		return checkState{searchKey: config.searchKey(), next: time.Now().Add(checkInterval)}
	}
	c.Log.Warn("cannot check the users of a directory", "realm", config.ID, "err", err)
	if failures == 0 && ctx.Err() == nil {
		audit.Log(c.Tree, clusterlog.Access, clusterlog.Warning, Root.User, fmt.Sprintf("realm '%s': users who have left the directory cannot be blocked now: %v", config.ID, err))
	}
	return checkState{config.searchKey(), time.Now().Add(wait.AfterFailures(failures+1, firstRetry, maxRetry)), failures + 1}
}
