package methods

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"os"
	"slices"

	"etcpve/agents/backup"
	"etcpve/agents/backup/jobs"
	"etcpve/agents/kit/collection"
	cron "etcpve/agents/kit/jobs"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

func (d domain) cronJobs() ([]cron.Job, error) {
	text, err := d.Tree.ReadFile(backupcron.File)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	all, _ := backup.CronJobs(string(text)) // its status names the lines that are no jobs
	return all, err
}

// isCronJob reports whether vzdump.cron has a job. Proxmox VE keeps the ID of one that it moves to jobs.cfg.
func (d domain) isCronJob(id string) bool {
	all, _ := d.cronJobs() // the job is then reported as missing
	return slices.ContainsFunc(all, func(j cron.Job) bool { return j.ID == id })
}

// withCronJobs returns the collection of jobs.cfg with the jobs of vzdump.cron at its end, for reading.
func (d domain) withCronJobs() (collection.Collection, error) {
	k := d.collection()
	older, err := d.cronJobs()
	for i, j := range older {
		k.Builtin = append(k.Builtin, section.Parsed{Type: j.Type, ID: j.ID, Values: j.Values, Order: math.MaxInt32 - len(older) + i})
	}
	return k, err
}

func (d domain) list(ctx context.Context, c *method.Call) (any, error) {
	k, err := d.withCronJobs()
	if err != nil {
		return nil, err
	}
	return d.withEffectiveRetention(ctx, c, k.List(nil))
}

func (d domain) show(ctx context.Context, c *method.Call) (any, error) {
	k, err := d.withCronJobs()
	if err != nil {
		return nil, err
	}
	return d.withEffectiveRetention(ctx, c, k.Show)
}

// withEffectiveRetention shows that jobs with a bad key keep all backups. Clients run a job
// at once by passing what they were shown to vzdump.
func (d domain) withEffectiveRetention(ctx context.Context, c *method.Call, read func(context.Context, *method.Call) (any, error)) (any, error) {
	bad, err := backup.BadKeys(d.Tree, cron.File, definitions.Jobs)
	if err != nil {
		return nil, err
	}
	return method.Completed(read, func(job method.Record) {
		if id, _ := job["id"].(string); bad[id] != "" {
			job["prune-backups"] = method.Record{"keep-all": 1}
		}
	})(ctx, c)
}

func (d domain) remove(ctx context.Context, c *method.Call) error {
	id := c.Values["id"]
	if !d.isCronJob(id) {
		return d.collection().Remove(ctx, c)
	}
	return d.Tree.Edit(ctx, backupcron.File, func(text string) (string, error) {
		rest := backupcron.Edit(text, func(j backupcron.Job) bool { return j.ID != id })
		if rest == text {
			return "", noSuchJob(id)
		}
		return rest, nil
	})
}

// convertCronJob moves a job of vzdump.cron to jobs.cfg, with the changes of a call. The new job
// is added first: a crash in between leaves one job too many, never none.
func (d domain) convertCronJob(ctx context.Context, c *method.Call) error {
	id := c.Values["id"]
	j, err := d.job(id)
	if err != nil || j.Values == nil {
		return cmp.Or(err, noSuchJob(id))
	}
	for _, key := range schema.SplitList(c.Values["delete"]) {
		delete(j.Values, key)
	}
	converted := &method.Call{Caller: c.Caller, Rights: c.Rights, Values: jobs.Settings(j.Values), Lists: j.Values}
	maps.Copy(converted.Values, c.Values)
	maps.DeleteFunc(converted.Lists, func(key string, _ []string) bool { return c.Has(key) })
	maps.Copy(converted.Lists, c.Lists)
	delete(converted.Values, "id")
	if err := d.add(ctx, converted); err != nil {
		return err
	}
	return d.remove(ctx, c)
}
