package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/history"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/tx"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/txdir"
)

// pending lists the transactions that wait for confirmation, as far as the caller may end them.
func (d domain) pending(_ context.Context, c *method.Call) (any, error) {
	entries, err := os.ReadDir(filepath.Join(d.Tree, txdir.Dir))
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
	text, err := os.ReadFile(filepath.Join(d.Tree, txdir.Dir, name+txdir.PendingEnding))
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

func (d domain) rollBack(ctx context.Context, c *method.Call, name string) error {
	if !c.Root() && !c.Shell() && !c.Can("/", "Sys.Modify") {
		if err := d.mayStillCommit(ctx, c, name); err != nil {
			return err
		}
	}
	return tx.RollBack(d.Tree, name)
}

// mayStillCommit refuses the author of a pending transaction who has lost the rights that it took,
// or whose guest has been replaced.
func (d domain) mayStillCommit(ctx context.Context, c *method.Call, name string) error {
	records, e1 := history.Log(d.Tree, kept.PendingPrefix+name)
	log, e2 := actions.Open(os.DirFS(d.Tree))
	if err := errors.Join(e1, e2); err != nil || len(records) == 0 {
		return cmp.Or(err, nobody(kept.PendingPrefix+name))
	}
	commit := records[len(records)-1].Index
	files, err := log.Between(ctx, commit-1, commit, func(journal.Edit) bool { return true })
	for _, f := range files {
		if err == nil {
			err = d.mayStillChange(c, log, f)
		}
	}
	return err
}

func (d domain) mayStillChange(c *method.Call, log *actions.Log, f actions.File) error {
	if vmid, ok := actions.GuestOf(f.Path); ok {
		_, exists, err := view.Dir(d.Tree).Locate(vmid)
		if err != nil || !exists { // the permissions on it are in the trash, and return with it
			return err
		}
		if err := d.checkSameGuestSince(f.Index(), vmid, f.Path); err != nil {
			return refused(err)
		}
	}
	before, after, err := log.Contents(f)
	if err != nil {
		return err
	}
	if before == nil {
		return d.mayWrite(c, f.Path, nil, string(after))
	}
	return d.mayWrite(c, f.Path, new(string(before)), string(after))
}
