package methods

import (
	"maps"
	"net/http"
	"slices"

	"etcpve/agents/kit/collection"
	cron "etcpve/agents/kit/jobs"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// A jobType is a type of section in jobs.cfg that Proxmox VE does not have.
type jobType struct {
	name, noun, columns string
	help                map[string]string // for the keys that mean something else than in a backup job

	// needs returns the rights that running the job by hand takes, from the values of its keys.
	// A type without it is for root alone.
	needs func(valuesOf func(key string) []string) []method.Need
}

var jobTypes = []jobType{
	{name: "pull", noun: "pull job", columns: "from storage", needs: allocateOn("storage", "from"), help: map[string]string{
		"vmid": "Pull only the backups of these VMIDs.", "from": "The source storage, of type datastore, pbs or s3.",
	}},
	{name: "verify", noun: "verification job", columns: "storage", needs: allocateOn("storage"), help: map[string]string{"storage": "The storage whose backups are read."}},
	{name: "prune", noun: "prune job", columns: "storage prune-backups", needs: allocateOn("storage"), help: map[string]string{"storage": "The storage whose old backups are deleted."}},
	{name: "snapshot", noun: "snapshot job", columns: "vmid prune-snapshots", needs: onGuests("VM.Snapshot"), help: map[string]string{"vmid": "The guests to take snapshots of."}},
	{name: "update", noun: "update job", columns: "vmid check", needs: onGuests("VM.Config.Disk", "VM.PowerMgmt"), help: map[string]string{"vmid": "The containers to update to the present versions of their images."}},
	{name: "cluster-backup", noun: "cluster backup job", columns: "storage", help: map[string]string{ // such a backup has every secret of the cluster
		"storage": "A storage of type datastore, pbs or s3 that has an encryption key.",
	}},
}

func allocateOn(keys ...string) func(func(string) []string) []method.Need {
	return func(valuesOf func(string) []string) (needs []method.Need) {
		for _, key := range keys {
			for _, storage := range valuesOf(key) {
				needs = append(needs, method.On("/storage/"+storage, "Datastore.Allocate")...)
			}
		}
		return needs
	}
}

func onGuests(privileges ...string) func(func(string) []string) []method.Need {
	return func(valuesOf func(string) []string) (needs []method.Need) {
		for _, vmid := range valuesOf("vmid") {
			needs = append(needs, method.On("/vms/"+vmid, privileges...)...)
		}
		return needs
	}
}

// otherJobs are the methods for the jobs that copy, verify and prune backups, take snapshots, update containers, or back up the cluster.
func (d domain) otherJobs() []method.Method {
	all := []method.Method{{At: "GET /etcpve/jobs", Text: "List the API paths for scheduled jobs.", Below: "name"}, d.runJobMethod()}
	for _, t := range jobTypes {
		all = append(all, t.methods(d.Tree)...)
	}
	id := *definitions.Jobs.ID
	return method.Table(schema.Keys{"id": id.Must().Help("The ID of this configuration entry.")}, all...)
}

func (t jobType) collection(tree pvefs.Tree) collection.Collection {
	return collection.Collection{Tree: tree, File: cron.File, Of: definitions.Jobs, Kind: t.name, ID: "id", Noun: t.noun, Absent: http.StatusNotFound}
}

func (t jobType) methods(tree pvefs.Tree) []method.Method {
	k := t.collection(tree)
	keys := func(isUpdate bool) schema.Keys {
		keys := k.Keys(isUpdate)
		for _, key := range slices.Sorted(maps.Keys(t.help)) {
			own := *keys[key]
			keys[key] = own.Help(t.help[key])
		}
		if isUpdate {
			schedule := *keys["schedule"]
			schedule.Optional, keys["schedule"] = true, &schedule
		}
		return keys
	}
	at, audit := " /etcpve/jobs/"+t.name, method.On("/", "Sys.Audit")
	changes := []method.Method{
		{At: "POST" + at, Text: "Create a " + t.noun + ".", Do: method.Silent(k.Add), Keys: k.Named(k.WithRequired(keys(false)))},
		{At: "PUT" + at + "/{id}", Text: "Change a " + t.noun + ".", Do: method.Silent(k.Set), Keys: keys(true)},
		{At: "DELETE" + at + "/{id}", Text: "Delete a " + t.noun + ".", Do: method.Silent(k.Remove)},
	}
	for i := range changes {
		if t.needs == nil {
			changes[i].For = method.Root
		} else {
			changes[i].Needs, changes[i].Authorize = method.On("/", "Sys.Modify"), func(c *method.Call) error { return t.mayChange(c, k) }
		}
	}
	return append([]method.Method{
		{At: "GET" + at, Text: "List the " + t.noun + "s.", Do: cron.Scheduled(k.List(nil)), Needs: audit, Below: "id", Columns: "id schedule " + t.columns + " enabled next-run"},
		{At: "GET" + at + "/{id}", Text: "Show a " + t.noun + ".", Do: cron.Scheduled(k.Show), Needs: audit},
	}, changes...)
}

// mayChange checks the caller's rights on the storages or guests of the saved job, and on those in the request.
func (t jobType) mayChange(c *method.Call, k collection.Collection) error {
	saved, _, err := k.Read()
	if err != nil {
		return err
	}
	valuesOf := func(key string) []string {
		values := lines(c.Values[key])
		for _, job := range saved {
			if job.ID == c.Values["id"] {
				values = append(values, job.Values[key]...)
			}
		}
		var items []string
		for _, value := range values {
			items = append(items, schema.SplitList(value)...)
		}
		return items
	}
	for _, need := range t.needs(valuesOf) {
		if err := c.May(need); err != nil {
			return err
		}
	}
	return nil
}
