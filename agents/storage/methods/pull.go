package methods

import (
	"context"
	"slices"

	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/pull"
	"etcpve/cfs/format/render"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
)

// pullTask is the type of task that copies backups from another datastore, as Proxmox Backup
// Server calls it.
const pullTask = "syncjob"

// pulls are the methods that copy backups.
func (d domain) pulls() []method.Method {
	return []method.Method{
		{At: "POST /etcpve/nodes/{node}/storage/{storage}/pull", Tool: "pvesm pull <storage> <from>", OnNode: true, Do: d.pull,
			Text:  "Pull backups from another datastore. Only backups newer than the existing ones are copied.",
			Needs: slices.Concat(method.On("/storage/{storage}", "Datastore.Allocate"), method.On("/storage/{from}", "Datastore.Allocate")),
			Keys: schema.Keys{
				keyFrom: id().Must().Help("The source storage, of type pbs or datastore."),
				"vmid":  schema.Named("pve-vmid-list").Help("Pull only the backups of these VMIDs."),
			}},
	}
}

func (d domain) pull(ctx context.Context, c *method.Call) (any, error) {
	for _, name := range []string{"storage", keyFrom} {
		if _, p, err := d.Find(c.Values[name]); err != nil {
			return nil, err
		} else if _, ok := p.(storage.Depot); !ok {
			return nil, method.BadParameter(map[string]string{name: "the storage keeps its backups as archive files, not in a datastore"})
		}
	}
	r := pulling(c.Values["storage"], c.Values[keyFrom], c.Values["vmid"])
	r.User = c.Caller.String()
	return task.Asking{Tree: d.Tree, Node: d.Node, Line: c.Line}.Answer(ctx, r)
}

func pulling(to, from, guests string) task.Request {
	r := task.Request{Type: pullTask, ID: to, User: user.Root, Params: map[string]string{"storage": to, keyFrom: from}}
	if guests != "" {
		r.Params["vmid"] = guests
	}
	return r
}

// depot returns the datastore of a storage, and its namespace.
func (d domain) depot(ctx context.Context, id, user string) (datastore.Store, string, error) {
	s, _, err := d.Find(id)
	if err != nil {
		return nil, "", err
	}
	store, _, err := d.Depot(ctx, id, user)
	return store, s.Value("namespace"), err
}

// runPull is the task.
func (d domain) runPull(ctx context.Context, r task.Request, log *task.Log) error {
	o := pull.Options{Say: log.Printf}
	if guests := schema.SplitList(r.Params["vmid"]); len(guests) > 0 {
		o.Wants = func(s datastore.Snapshot) bool { return s.Type != "host" && slices.Contains(guests, s.ID) }
	}
	from, namespace, err := d.depot(ctx, r.Params[keyFrom], r.User)
	if err != nil {
		return err
	}
	o.From = namespace
	to, namespace, err := d.depot(ctx, r.Params["storage"], r.User)
	if err != nil {
		return err
	}
	o.To = namespace
	count, err := pull.Run(ctx, from, to, o)
	log.Printf("%d backups of %s copied, %s fetched", count.Snapshots, render.Bytes(float64(count.Bytes), 2), render.Bytes(float64(count.Fetched), 2))
	return err
}

// Jobs says what the jobs of jobs.cfg are that copy backups. Of the nodes that answer and may
// use both storages, the first does them, or the one that is named.
func Jobs(c storage.Catalog) jobs.Kind {
	return jobs.Kind{Shared: true, Request: func(j jobs.Job) (*task.Request, error) {
		all, _, err := storage.ReadConfigs(c.Tree)
		if err != nil {
			return nil, err
		}
		may := func(node string) bool {
			for _, s := range all {
				if (s.ID == j.Get("storage") || s.ID == j.Get(keyFrom)) && !s.OnNode(node) {
					return false
				}
			}
			return j.Get("node") == "" || j.Get("node") == node
		}
		if mine, err := reconcile.IsFirstNode(view.Dir(c.Tree), c.Node, may); err != nil || !mine {
			return nil, err
		}
		r := pulling(j.Get("storage"), j.Get(keyFrom), j.Get("vmid"))
		return &r, nil
	}}
}
