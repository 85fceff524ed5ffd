package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"etcpve/agents/backup/jobs"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/cli"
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
	mu     sync.Mutex      // guards log
	table  strings.Builder // a line for each guest
	log    strings.Builder
	begin  time.Time
	guest  layout.Guest
	since  time.Time        // the guest's backup
	sign   string           // by which it has booted in a trial, "" if there was none
	failed []string         // VMIDs
	rows   []map[string]any // of guest-table; the last is the present guest's
	bytes  int64
}

func newReport(node string) *report { return &report{node: node, begin: time.Now()} }

func (r *report) line(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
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
		r.failed = append(r.failed, fmt.Sprint(r.guest.VMID))
		r.row()["status"] = "err"
		status = "failed: " + cli.WithoutInternals(err.Error())
	}
	fmt.Fprintf(&r.table, "%s %d: %s, after %s\n", guestkit.Noun(r.guest.Kind), r.guest.VMID, status, render.Duration(time.Since(r.since).Seconds()))
}

// news are the report in the words by which people sort their mail.
func (r *report) news(jobID string, err error) News {
	n := News{JobID: jobID, Failed: err != nil || len(r.failed) > 0}
	status, reason := "backup "+map[bool]string{true: "failed", false: "successful"}[n.Failed], ""
	if err != nil {
		reason = cli.WithoutInternals(err.Error())
		status += ": " + reason
	}
	took, logs := time.Since(r.begin).Seconds(), r.log.String()
	if len(logs) > longest {
		logs = "The log is too long for this message; see the task log.\n"
	}
	n.Title = "vzdump backup status (" + notification.FQDN(r.node) + "): " + status
	n.Text = r.table.String() + "\nTotal running time: " + render.Duration(took) + "\n\n" + logs
	n.Data = map[string]any{"status-text": status, "error": reason, "logs": logs, "total-time": int(took), "total-size": r.bytes,
		"guest-table": notification.NewTable(r.rows, guestColumns...)}
	return n
}

var guestColumns = []notification.Column{{Label: "VMID", ID: "vmid"}, {Label: "Name", ID: "name"}, {Label: "Status", ID: "status"},
	{Label: "Time", ID: "time", Renderer: "duration"}, {Label: "Size", ID: "size", Renderer: "human-bytes"}, {Label: "Filename", ID: "filename"}}

// notify tells people how a run has ended. It needs none of the run's other options, which may
// be what is wrong. That nobody could be told does not spoil the backups.
func (b Backups) notify(ctx context.Context, params map[string]string, r *report, failure error, log *task.Log) {
	if b.Tell == nil {
		return
	}
	defaults, _, _ := Defaults(b.Defaults)    // if they cannot be read, that is the failure
	o, _ := jobs.Choose(params, "", defaults) // its errors are about retention
	get := func(key string) string { return o.Values[key] }
	to := o.MailTo
	if get("notification-mode") == "notification-system" {
		to = nil
	}
	n := r.news(params["job-id"], failure)
	isWanted := n.Failed || len(to) == 0 || get("mailnotification") != "failure"
	if isWanted && get("notification-mode") != "none" {
		err := b.Tell(ctx, to, n)
		if err != nil && n.Failed && len(to) > 0 {
			log.Printf("notification: %s; using the targets of notifications.cfg instead", err)
			err = b.Tell(ctx, nil, n)
		}
		if err != nil {
			log.Printf("notification: %s", err)
		}
	}
	_ = log.Keep(notifiedKey, "1") // at worst a repair notifies once more
}

// reportInterruption notifies of a run whose agent has died, and ends the logs of the guest that
// it was at, if there was one.
func (b Backups) reportInterruption(ctx context.Context, params map[string]string, kind, vmid string, log *task.Log) {
	failure := errors.New("interrupted: the process of the backup was stopped or has crashed; run the backup again")
	said := newReport(b.Node)
	log = log.Beside("INFO: ", said.line)
	if vmid != "" {
		var own guestLog
		log.Beside("", own.line).Errorf("Backup of VM %s failed - %s", vmid, failure)
		var paths []string
		if b.Logs != "" {
			paths = append(paths, filepath.Join(b.Logs, kind+"-"+vmid+".log"))
		}
		if a, err := storage.ParseArchive(strings.TrimSuffix(params[archiveKey], unfinished), host.Location()); err == nil && fmt.Sprint(a.VMID) == vmid {
			paths = append(paths, filepath.Join(filepath.Dir(params[archiveKey]), a.Log))
		}
		for _, path := range paths {
			if f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0); err == nil { // else the backup had not come that far
				_, _ = f.Write(own.content()) // the task's log has the line too
				f.Close()
			}
		}
	}
	log.Errorf("Backup job failed - %s", failure)
	b.notify(ctx, params, said, failure, log)
}
