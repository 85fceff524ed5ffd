// Package methods defines the API methods for backups and checks their permissions. A task on the
// guest's node makes the backup.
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
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout/pvefs"
)

// Options are where the methods find what they need.
type Options struct {
	Tree     pvefs.Tree
	Node     string
	Logs     string // of this node's tasks
	Catalog  storage.Catalog
	Defaults string // file with the node's own settings

	// Config returns the configuration of the guest in a backup.
	Config func(ctx context.Context, volume string) (string, error)
}

type domain struct{ Options }

// Table returns all methods.
func Table(o Options) []method.Method {
	d := domain{o}
	return method.Table(nil, slices.Concat(d.jobs(), d.otherJobs(), []method.Method{
		{At: "POST /nodes/{node}/vzdump", Tool: "vzdump <vmid...>", Text: "Back up guests of a node.", OnNode: true, Authorize: d.judge, Do: d.start, Keys: tasks.Parameters(backup.Task)},
		{At: "GET /nodes/{node}/vzdump/defaults", Text: "Show the default backup options of a node.", OnNode: true, Authorize: d.seesStorage, Do: d.defaults,
			Keys: schema.Keys{"storage": schema.Named("pve-storage-id").Help("Show the defaults for backups to this storage.")}},
		{At: "POST /nodes/{node}/vzdump/verify", Tool: "pvesm verify <volume>", Text: "Test a backup: restore the guest in isolation, boot it, and delete the test copy.", OnNode: true, Authorize: d.mayTry, Do: d.verify,
			Keys: tasks.Parameters(backup.VerifyTask)},
		{At: "GET /nodes/{node}/vzdump/extractconfig", Text: "Show the guest configuration that is stored in a backup.", OnNode: true, Authorize: d.mayExtract, Do: d.extract,
			Keys: schema.Keys{"volume": schema.Text().Must().Help("Volume ID of the backup, in the form STORAGE:NAME.")}},
	})...)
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
		return nil, method.BadParameter(wrong)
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
		if c.Bool("stop") {
			_, err = task.StopAllOf(ctx, d.Tree, node, backup.Task)
		}
		return "OK", err
	}
	r := backup.Request(c.Caller.String(), job, vmids)
	if !c.Shell() && d.mayUseTarget(c, job, "Datastore.Allocate") == nil {
		r.Params[backup.PrivilegedKey] = "1"
	}
	asking := task.Asking{Tree: d.Tree, Node: node, Line: c.Line}
	if c.Bool("quiet") && c.Line != nil {
		asking.Line = func(string) {}
	}
	if asking.Node == d.Node {
		asking.LogDir = d.Logs
	}
	return asking.Answer(ctx, *r)
}

// onlyStops reports whether a call ends the running backups without selecting guests for a new one.
func onlyStops(c *method.Call) bool {
	return c.Bool("stop") && jobs.Check(c.Values)["vmid"] != ""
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
	if list := c.Parts("exclude-path"); len(list) > 0 {
		all["exclude-path"] = strings.Join(list, "\n")
	}
	return all
}
