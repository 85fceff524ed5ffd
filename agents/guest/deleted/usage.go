package deleted

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"etcpve/agents/kit/audit"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// usageKey is the agent's key for the size of the whole trash, and the name of its status file.
const usageKey = "usage"

// Limits of the bytes that the trash takes in the tree.
const (
	warnBytes = 2 << 20 // above it, the operator is warned
	maxBytes  = 4 << 20 // above it, the oldest entries lose their copies of files
)

// warnInterval is how often the warning is repeated.
const warnInterval = 24 * time.Hour

// A Listed is an entry with the bytes that it takes in the tree.
type Listed struct {
	trash.Entry
	Bytes      int
	Shrinkable int // the part that trash.Bin.Shrink frees
}

// Usage is the content of the trash, oldest first.
type Usage struct {
	Entries []Listed
	Bytes   int
	Damaged error // about the entries that cannot be read
}

// Measure reads the whole trash.
func Measure(bin trash.Bin) (u Usage, err error) {
	vmids, err := bin.VMIDs()
	for _, vmid := range vmids {
		all, err := bin.Entries(vmid)
		u.Damaged = errors.Join(u.Damaged, err)
		for _, e := range all {
			l := Listed{Entry: e}
			l.Bytes, l.Shrinkable = bin.Size(e)
			u.Entries, u.Bytes = append(u.Entries, l), u.Bytes+l.Bytes
		}
	}
	slices.SortStableFunc(u.Entries, func(a, b Listed) int { return a.Time.Compare(b.Time) })
	return u, err
}

// warning returns "" while the trash is small.
func (u Usage) warning() string {
	if u.Bytes <= warnBytes {
		return ""
	}
	return fmt.Sprintf("the trash uses %.1f MiB of the %d MiB in /etc/pve; above %d MiB its oldest entries lose their configuration. Free space with 'pvesm trash empty'",
		float64(u.Bytes)/(1<<20), layout.MaxTotal>>20, maxBytes>>20)
}

func (u Usage) plan() (plan []Action) {
	if text := u.warning(); text != "" {
		plan = append(plan, Action{Verb: warn, Reason: text})
	}
	for _, l := range u.Entries {
		if u.Bytes > maxBytes && l.State == trash.Stored && l.Shrinkable > 0 {
			plan = append(plan, Action{shrink, l.Entry, fmt.Sprintf("the trash uses more than %d MiB", maxBytes>>20)})
			u.Bytes -= l.Shrinkable
		}
	}
	return plan
}

func (u Usage) report() reconcile.Report {
	r := reconcile.Report{Path: layout.TrashDir + "/" + usageKey}
	if len(u.Entries) == 0 && u.Damaged == nil {
		return r
	}
	r.Content, r.Lines = []byte{}, []reconcile.Line{{Key: "entries", Value: fmt.Sprint(len(u.Entries))}, {Key: "bytes", Value: fmt.Sprint(u.Bytes)}}
	if text := u.warning(); text != "" {
		r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: text})
	}
	if u.Damaged != nil {
		r.Errors = []string{u.Damaged.Error()}
	}
	return r
}

// warningPriority is that of syslog.
const warningPriority = 4

func (a *Agent) warn(ctx context.Context, text string) {
	if time.Since(a.warned) < warnInterval {
		return
	}
	a.warned = time.Now()
	audit.Log(a.Tree, "trash", warningPriority, user.Root, text)
	err := a.Notify(ctx, notification.Event{Severity: "warning", Time: a.warned, Title: "The trash in /etc/pve is filling up", Text: text,
		Fields: map[string]string{"type": "trash", "hostname": a.Node}})
	if err != nil {
		a.Log.Warn("the notification about the trash was not sent", "err", err)
	}
}
