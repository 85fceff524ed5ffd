package backup

import (
	"context"
	"fmt"
	"strings"
	"time"

	"etcpve/agents/guest"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/render"
	"etcpve/cfs/layout"
)

// longest is how much of a run's log is told, in bytes. Of a longer one, nothing is.
const longest = 1 << 20

// News say how a run has ended.
type News struct {
	Failed      bool // whole or in part
	Title, Text string
	JobID       string         // "" for a run that no job has asked for
	Data        map[string]any // the variables of notification templates
}

// A report is what is told of a run.
type report struct {
	node   string
	table  strings.Builder // a line for each guest
	log    strings.Builder
	begin  time.Time
	guest  layout.Guest
	since  time.Time // the guest's backup
	sign   string    // by which it has booted in a trial, "" if there was none
	failed int
	rows   []map[string]any // of guest-table; the last is the present guest's
	bytes  int64
}

func newReport(node string) *report { return &report{node: node, begin: time.Now()} }

func (r *report) line(text string) {
	if r.log.Len() <= longest {
		fmt.Fprintln(&r.log, text)
	}
}

func (r *report) began(g layout.Guest) {
	r.guest, r.since, r.sign = g, time.Now(), ""
	r.rows = append(r.rows, map[string]any{"vmid": g.VMID, "status": "ok"})
}

func (r *report) row() map[string]any { return r.rows[len(r.rows)-1] }

func (r *report) wrote(filename string, bytes int64) {
	r.row()["filename"], r.row()["size"] = filename, bytes
	r.bytes += bytes
}

func (r *report) booted(sign string) { r.sign = sign }

func (r *report) ended(err error) {
	r.row()["time"] = int(time.Since(r.since).Seconds())
	status := "ok"
	if r.sign != "" {
		status += ", has booted in a trial: " + r.sign
	}
	if err != nil {
		r.failed++
		r.row()["status"] = "err"
		status = "failed: " + err.Error()
	}
	fmt.Fprintf(&r.table, "%s %d: %s, after %s\n", guest.Noun(r.guest.Kind), r.guest.VMID, status, render.Duration(time.Since(r.since).Seconds()))
}

// news are the report in the words by which people sort their mail.
func (r *report) news(jobID string, err error) News {
	n := News{JobID: jobID, Failed: err != nil || r.failed > 0}
	status, reason := "backup "+map[bool]string{true: "failed", false: "successful"}[n.Failed], ""
	if err != nil {
		reason = err.Error()
		status += ": " + reason
	}
	took, logs := time.Since(r.begin).Seconds(), r.log.String()
	if len(logs) > longest {
		logs = "The log is too long for this message: it is with the task.\n"
	}
	n.Title = "vzdump backup status (" + notification.FQDN(r.node) + "): " + status
	n.Text = r.table.String() + "\nTotal running time: " + render.Duration(took) + "\n\n" + logs
	n.Data = map[string]any{"status-text": status, "error": reason, "logs": logs, "total-time": int(took), "total-size": r.bytes,
		"guest-table": notification.NewTable(r.rows, guestColumns...)}
	return n
}

var guestColumns = []notification.Column{{Label: "VMID", ID: "vmid"}, {Label: "Name", ID: "name"}, {Label: "Status", ID: "status"},
	{Label: "Time", ID: "time", Renderer: "duration"}, {Label: "Size", ID: "size", Renderer: "human-bytes"}, {Label: "Filename", ID: "filename"}}

// tell tells people of a run. That nobody could be told does not spoil the backups.
func (b Backups) tell(ctx context.Context, o options, r *report, err error, log *task.Log) {
	if b.Tell == nil || len(o.mailTo) > 0 && o.onlyFailure && err == nil && r.failed == 0 {
		return
	}
	if e := b.Tell(ctx, o.mailTo, r.news(o.jobID, err)); e != nil {
		log.Printf("notification: %s", e)
	}
}
