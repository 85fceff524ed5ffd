package files

import (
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
	"etcpve/agents/kit/method"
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
func (d domain) ending(end func(tree, name string) error) func(context.Context, *method.Call) (any, error) {
	return method.Silent(func(_ context.Context, c *method.Call) error {
		name := c.Values["name"]
		r, err := d.pendingRecord(c, name)
		if r != nil {
			err = end(d.Tree, name)
		}
		if r == nil && err == nil || errors.Is(err, fs.ErrNotExist) {
			return &method.Refusal{Status: http.StatusNotFound, Text: fmt.Sprintf("no transaction '%s' is waiting for your confirmation; it may have been rolled back", name)}
		}
		return refused(err)
	})
}
