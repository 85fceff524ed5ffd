package methods

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"etcpve/agents/backup"
	"etcpve/agents/backup/jobs"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
)

// forRoot are parameters by which files of the node are written or run.
var forRoot = []string{"dumpdir", "job-id", "script", "tmpdir"}

func require(c *method.Call, path, privilege string) error {
	return c.May(method.Need{Path: path, Privileges: []string{privilege}})
}

// judge authorizes a run: its options and the storage that it really writes to. Its guests are
// authorized when they are selected, by permittedGuests.
func (d domain) judge(c *method.Call) error {
	if c.Bool("stdout") && !c.Shell() {
		return method.BadParameter(map[string]string{"stdout": "stdout can only be used with the vzdump command"})
	}
	if err := mayUseOptions(c); err != nil || c.Shell() {
		return err
	}
	if c.Bool("stop") {
		if err := require(c, "/nodes/"+c.Values["node"], "Sys.Modify"); err != nil || onlyStops(c) {
			return err
		}
	}
	if err := d.mayUseTarget(c, c.Values, "Datastore.AllocateSpace"); err != nil || c.Values["prune-backups"] == "" {
		return err
	}
	return d.mayUseTarget(c, c.Values, "Datastore.Allocate")
}

// mayUseOptions refuses options of a run or a job that are not for everybody.
func mayUseOptions(c *method.Call) error {
	for _, name := range forRoot {
		if !c.Root() && (c.Has(name) || slices.Contains(schema.SplitList(c.Values["delete"]), name)) {
			return method.BadParameter(map[string]string{name: "Only root may set this option."})
		}
	}
	if slices.ContainsFunc([]string{"bwlimit", "ionice", "performance"}, c.Has) {
		if err := require(c, "/", "Sys.Modify"); err != nil {
			return err
		}
	}
	for _, setting := range lines(c.Values["fleecing"]) {
		values, err := definitions.Jobs.Base["fleecing"].Format.Keys.Parse(setting)
		if err != nil {
			return method.BadParameter(map[string]string{"fleecing": err.Error()})
		}
		if id := values["storage"]; id != "" {
			if err := require(c, "/storage/"+id, "Datastore.AllocateSpace"); err != nil {
				return err
			}
		}
	}
	return nil
}

// lines returns each value of a parameter: an edited jobs.cfg may have a key several times.
func lines(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return r == '\n' })
}

// mayUseTarget requires a privilege on the storage that a run or a job writes to, be it named or
// the node's default. A dumpdir in the node's defaults counts as the storage local.
func (d domain) mayUseTarget(c *method.Call, job map[string]string, privilege string) error {
	if c.Root() {
		return nil
	}
	defaults, _, err := backup.Defaults(d.Defaults)
	if err != nil {
		return err
	}
	id, _ := backup.Target(job, defaults)
	for _, id := range lines(cmp.Or(id, "local")) {
		if err := require(c, "/storage/"+id, privilege); err != nil {
			return err
		}
	}
	return nil
}

// permittedGuests returns the guests that a run is for. Named guests and the members of a pool
// all need VM.Backup; "all" means those on which the caller has it.
func (d domain) permittedGuests(c *method.Call) ([]uint32, error) {
	cluster, err := backup.Look(d.Tree)
	if err != nil {
		return nil, err
	}
	vmids, err := cluster.OnNode(c.Values["node"], c.Values)
	if err != nil {
		return nil, &method.Refusal{Status: http.StatusBadRequest, Text: err.Error()}
	}
	var permitted []uint32
	var refusal error
	for _, vmid := range vmids {
		err := require(c, fmt.Sprintf("/vms/%d", vmid), "VM.Backup")
		if refusal = cmp.Or(refusal, err); err == nil {
			permitted = append(permitted, vmid)
		}
	}
	if c.Values["vmid"] == "" && c.Values["pool"] == "" && len(permitted) > 0 {
		return permitted, nil
	}
	return permitted, refusal
}

// mayAddJob authorizes a new job. It runs as root and prunes, so it needs Datastore.Allocate.
func (d domain) mayAddJob(c *method.Call) error {
	if err := mayUseJobOptions(c); err != nil {
		return err
	}
	return d.mayUseTarget(c, c.Values, "Datastore.Allocate")
}

func mayUseJobOptions(c *method.Call) error {
	for _, pool := range lines(c.Values["pool"]) {
		if err := require(c, "/pool/"+pool, "VM.Backup"); err != nil {
			return err
		}
	}
	return mayUseOptions(c)
}

// mayChangeJob authorizes the change of a job, for its storage before and after.
func (d domain) mayChangeJob(c *method.Call) error {
	if err := mayUseJobOptions(c); err != nil || c.Root() {
		return err
	}
	old, err := d.job(c.Values["id"])
	if err != nil {
		return err
	}
	before := jobs.Settings(old.Values)
	if before["dumpdir"] != "" {
		return &method.Refusal{Status: http.StatusForbidden, Text: "only root@pam may edit jobs with a 'dumpdir' option."}
	}
	after := maps.Clone(before)
	if slices.Contains(schema.SplitList(c.Values["delete"]), "storage") {
		delete(after, "storage")
	}
	maps.Copy(after, c.Values)
	return cmp.Or(d.mayUseTarget(c, before, "Datastore.Allocate"), d.mayUseTarget(c, after, "Datastore.Allocate"))
}
