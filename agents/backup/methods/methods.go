// Package methods is what can be asked about backups.
//
// It owns the table of these methods and who may have a guest backed up. The task of the
// guest's node does it. It never reads an archive.
package methods

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/backup"
	"etcpve/agents/backup/jobs"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// Options are where the methods find what they need.
type Options struct {
	Tree, Node string
	Logs       string // of this node's tasks
	Catalog    storage.Catalog
	Defaults   string // file with the node's own settings

	// Config returns the configuration of the guest in a backup.
	Config func(ctx context.Context, volume string) (string, error)
}

type domain struct{ Options }

// Table returns all methods.
func Table(o Options) []method.Method {
	d := domain{o}
	return method.Table(nil, slices.Concat(d.jobs(), []method.Method{
		{At: "POST /nodes/{node}/vzdump", Tool: "vzdump <vmid...>", Text: "Back up guests of a node.", OnNode: true, Judge: d.judge, Do: d.start, Keys: keys().With(schema.Keys{
			"job-id": schema.Matching(`\S+`).Long(50).Says("The job that this backup is made for."),
			"stdout": schema.Truth().Says("Write the archive of one guest to standard output, as a command alone can."),
		})},
		{At: "GET /nodes/{node}/vzdump/defaults", Text: "Show what a backup does that is not asked for anything else.", OnNode: true, Judge: d.seesStorage, Do: d.defaults,
			Keys: schema.Keys{"storage": schema.Named("pve-storage-id").Says("The storage that it goes to.")}},
		{At: "POST /nodes/{node}/vzdump/verify", Tool: "pvesm verify <volume>", Text: "Try a backup: restore its guest apart from everything, let it boot, and throw it away.", OnNode: true, Judge: d.mayTry, Do: d.verify,
			Keys: schema.Keys{
				"volume": schema.Text().Must().Says("The backup, STORAGE:NAME."),
				"verify": keys()["verify"],
			}},
		{At: "GET /nodes/{node}/vzdump/extractconfig", Text: "Show the configuration of the guest in a backup.", OnNode: true, Judge: d.mayExtract, Do: d.extract,
			Keys: schema.Keys{"volume": schema.Text().Must().Says("The backup, STORAGE:NAME.")}},
	})...)
}

// keys are those of a job that are about the backup, not about its time.
func keys() schema.Keys {
	defaults := map[string]any{"all": 0, "bwlimit": 0, "compress": "0", "ionice": 7, "lockwait": 180, "mailnotification": "always", "mode": "snapshot", "notification-mode": "auto",
		"pigz": 0, "prune-backups": "keep-all=1", "quiet": 0, "remove": 1, "stdexcludes": 1, "stop": 0, "stopwait": 10, "zstd": 1}
	all := schema.Keys{}
	for name := range definitions.Jobs.Types["vzdump"].Options {
		if slices.Contains([]string{"comment", "enabled", "repeat-missed", "schedule"}, name) {
			continue
		}
		rule := *definitions.Jobs.Base[name]
		rule.Optional, rule.Default, rule.Description = true, defaults[name], says[name]
		all[name] = &rule
	}
	return all
}

var says = map[string]string{
	"all":            "Back up all guests of the node.",
	"bwlimit":        "KiB/s to read at most.",
	"compress":       "How to compress: zstd, gzip, lzo or 1, or not.",
	"dumpdir":        "Directory for archives, instead of a storage.",
	"exclude":        "All guests but these.",
	"fleecing":       "Storage with a directory for what VMs overwrite while they are read.",
	"ionice":         "Priority at the disks of what compresses and of what reads containers: 0 is the highest, 8 idle.",
	"lockwait":       "Minutes to wait for another run of this node.",
	"mode":           "The guest goes on, stands still for a moment, or is switched off before.",
	"notes-template": "Notes; {{cluster}}, {{guestname}}, {{node}} and {{vmid}} are filled in.",
	"performance":    "How many reads of a VM's disk are under way at once: max-workers, 16.",
	"pool":           "The guests of this pool.",
	"protected":      "Refuse to remove the backup.",
	"prune-backups":  "Which backups of a guest to keep.",
	"remove":         "Remove those that are not kept; else, refuse more than that.",
	"script":         "Program to run at each phase.",
	"stop":           "Stop the backups that are running on this node first.",
	"stopwait":       "Minutes that a guest may take to switch off.",
	"storage":        "Storage for archives.",
	"tmpdir":         "Directory for what guests overwrite while they are read.",
	"verify":         "Have the backup boot, apart from everything: boot, with memory (MiB, 1024) and timeout (seconds, 600).",
	"vmid":           "The guests.",
	"zstd":           "Threads of zstd; 0 for half the processors.",
}

// start has a run begun, or ended.
func (d domain) start(ctx context.Context, c *method.Call) (any, error) {
	job, node := settings(c), c.Values["node"]
	if onlyStops(c) {
		_, err := task.StopAllOf(ctx, d.Tree, node, backup.Task)
		return "OK", err
	}
	wrong := jobs.Check(job)
	if filepath.IsAbs(job["stdout"]) && job["storage"] != "" {
		wrong["stdout"] = "cannot use options 'storage' and 'stdout' at the same time"
	}
	if len(wrong) > 0 {
		return nil, method.Unfit(wrong)
	}
	if err := resolvePaths(c, job); err != nil {
		return nil, err
	}
	vmids, err := d.permittedGuests(c)
	if err != nil {
		return nil, err
	}
	if len(vmids) == 0 { // as where a job is for guests of other nodes
		c.Warnf("none of these guests is on node '%s'", node)
		if c.Truth("stop") {
			_, err = task.StopAllOf(ctx, d.Tree, node, backup.Task)
		}
		return "OK", err
	}
	r := backup.Request(c.Caller.String(), job, vmids)
	if !c.Shell() && d.mayUseTarget(c, job, "Datastore.Allocate") == nil {
		r.Params[backup.PrivilegedKey] = "1"
	}
	asking := task.Asking{Tree: d.Tree, Node: node, Line: c.Line}
	if c.Truth("quiet") && c.Line != nil {
		asking.Line = func(string) {}
	}
	if asking.Node == d.Node {
		asking.LogDir = d.Logs
	}
	return asking.Answer(ctx, *r)
}

// onlyStops reports whether a call ends the running backups without selecting guests for a new one.
func onlyStops(c *method.Call) bool {
	return c.Truth("stop") && jobs.Check(c.Values)["vmid"] != ""
}

// resolvePaths makes the paths of a command relative to its working directory, not the agent's.
func resolvePaths(c *method.Call, job map[string]string) (err error) {
	for _, key := range []string{"dumpdir", "script", "tmpdir"} {
		if job[key] != "" && c.Shell() {
			if job[key], err = filepath.Abs(job[key]); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
	}
	return nil
}

// mayTry lets those try a backup who may use it, and may have the node do such work.
func (d domain) mayTry(c *method.Call) error {
	if err := d.seesBackup(c); err != nil || c.Shell() {
		return err
	}
	return c.May(method.Need{Path: "/nodes/" + c.Values["node"], Privileges: []string{"Sys.Modify"}})
}

// verify has one backup tried.
func (d domain) verify(ctx context.Context, c *method.Call) (any, error) {
	if _, err := d.Catalog.Locate(c.Values["volume"]); err != nil {
		return nil, err
	}
	r := task.Request{Type: backup.VerifyTask, User: c.Caller.String(), Params: map[string]string{"volume": c.Values["volume"], "verify": c.Values["verify"]}}
	return task.Asking{Tree: d.Tree, Node: d.Node, LogDir: d.Logs, Line: c.Line}.Answer(ctx, r)
}

// settings are those of a call, as a job has them.
func settings(c *method.Call) map[string]string {
	all := maps.Clone(map[string]string(c.Values))
	if list := c.Lists["exclude-path"]; len(list) > 0 {
		all["exclude-path"] = strings.Join(list, "\n")
	}
	return all
}
