package files

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/tx"
	"etcpve/cfs/format/rights"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/txdir"
)

// pending lists the transactions that wait for confirmation, as far as the caller may end them.
func (d domain) pending(_ context.Context, c *method.Call) (any, error) {
	entries, err := d.Tree.ReadDir(txdir.Dir)
	all := []method.Record{}
	for _, e := range entries {
		if name, isPending := strings.CutSuffix(e.Name(), txdir.PendingEnding); isPending {
			r, err := d.pendingRecord(c, name)
			if err != nil {
				return nil, err
			}
			if r != nil {
				all = append(all, r)
			}
		}
	}
	return all, err
}

// pendingRecord returns nil unless the transaction is pending and the caller is its author or may modify the cluster.
func (d domain) pendingRecord(c *method.Call, name string) (method.Record, error) {
	text, err := d.Tree.ReadFile(filepath.Join(txdir.Dir, name+txdir.PendingEnding))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	r := method.Record{"name": name}
	header, _, _ := strings.Cut(string(text), "\n\n")
	for line := range strings.Lines(header) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), ": "); key {
		case "author":
			r["user"] = actions.UserName(value)
		case "node":
			r["node"] = value
		case "deadline":
			if t, err := time.Parse(time.RFC3339, value); err == nil {
				r["deadline"] = t.Unix()
			}
		}
	}
	if err != nil || r["user"] != c.Caller.String() && !c.Can("/", "Sys.Modify") {
		return nil, err
	}
	return r, nil
}

// ending returns the function of the method that confirms a pending transaction, or rolls it back.
func (d domain) ending(end func(ctx context.Context, c *method.Call, name string) error) func(context.Context, *method.Call) (any, error) {
	return method.Silent(func(ctx context.Context, c *method.Call) error {
		name := c.Values["name"]
		r, err := d.pendingRecord(c, name)
		if r != nil {
			err = end(ctx, c, name)
		}
		if r == nil && err == nil || errors.Is(err, fs.ErrNotExist) {
			return &method.Refusal{Status: http.StatusNotFound, Text: fmt.Sprintf("no transaction '%s' is waiting for your confirmation; it may have been rolled back", name)}
		}
		return refused(err)
	})
}

func (d domain) confirm(_ context.Context, _ *method.Call, name string) error {
	return tx.Confirm(d.Tree, name)
}

// rollBack leaves the check of the author's privileges to the file system, which asks judgeRollback.
func (d domain) rollBack(_ context.Context, _ *method.Call, name string) error {
	err := tx.RollBack(d.Tree, name)
	if errors.Is(err, syscall.EPERM) {
		return &method.Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("Permission check failed (you no longer have the privileges for the changes of transaction '%s')", name)}
	}
	return err
}

// judgeRollback returns why the requester of a transaction could no longer make its changes, by their
// paths. A change passes with the present rights, or with those that the rollback would return.
func (d domain) judgeRollback(requester string, r rights.Rollback) map[string]string {
	caller := method.CallerOf(requester)
	now, inactive := d.Rights(caller)
	after, staysInactive := d.RightsIn(caller, string(r.Users), r.Deleted)
	judge := func(granted method.Rights, change rights.Change) error {
		return d.mayRollBack(&method.Call{Caller: caller, Rights: granted, Values: schema.Values{}}, change)
	}
	reasons := map[string]string{}
	for _, change := range r.Changes {
		err := inactive
		if err == nil {
			err = judge(now, change)
		}
		if err != nil && (staysInactive != nil || judge(after, change) != nil) {
			reasons[change.Path] = err.Error()
		}
	}
	return reasons
}

// mayRollBack refuses a caller who lacks the privileges that a change took, and may not end the transactions of others either.
func (d domain) mayRollBack(c *method.Call, change rights.Change) error {
	if c.Can("/", "Sys.Modify") {
		return nil
	}
	g, isGuest := layout.GuestOf(change.Path)
	values := schema.Values{"vmid": fmt.Sprint(g.VMID)}
	if isGuest && (change.Old == nil || change.New == nil) {
		return d.may(c, method.On("/vms/{vmid}", "VM.Allocate"), values)
	}
	if change.From != "" {
		if err := d.may(c, method.On("/vms/{vmid}", "VM.Migrate"), values); err != nil {
			return err
		}
	}
	if change.Old == nil {
		return d.mayWrite(c, change.Path, nil, string(change.New))
	}
	return d.mayWrite(c, change.Path, new(string(change.Old)), string(change.New))
}
