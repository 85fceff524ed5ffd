package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/prune"
	"etcpve/agents/storage/series"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// pruneTask is the type of task that removes superfluous backups, as Proxmox VE calls it.
const pruneTask = "prunebackups"

const (
	keyKeep      = "prune-backups"
	keyWithNext  = "with-next"
	keyGuestType = "guest-type" // the task's name for the parameter "type", which in its file is the type of task
)

// prunes are the methods that apply rules of retention.
func (d domain) prunes() []method.Method {
	const at = " /nodes/{node}/storage/{storage}/prunebackups"
	keys := tasks.Parameters(pruneTask).With(schema.Keys{"type": schema.Choice("qemu", "lxc").Help("Consider only backups of VMs (qemu) or of containers (lxc).")})
	return []method.Method{
		{At: "GET" + at, Text: "Preview pruning: show which backups the retention settings would keep and which they would delete.", OnNode: true, Do: d.foresee, Authorize: d.mayPrune, Keys: keys.With(schema.Keys{
			keyWithNext: schema.Bool().Help("Show what pruning would do after one more backup of the guest, made now. This needs vmid and type."),
		})},
		{At: "DELETE" + at, Text: "Prune backups: delete those that the retention settings do not keep.", OnNode: true, Authorize: d.mayPrune, Do: d.prune, Keys: keys},
	}
}

// mayPrune lets those remove a guest's backups who may make them, and all others who may
// do anything with the storage. Rights on a VMID without a guest say nothing about its backups.
func (d domain) mayPrune(c *method.Call) error {
	if c.Shell() {
		return nil
	}
	at := "/storage/" + c.Values["storage"]
	if vmid := c.Values["vmid"]; vmid != "" && !c.Can(at, "Datastore.Allocate") {
		err := cmp.Or(c.May(method.Need{Path: at, Privileges: []string{"Datastore.AllocateSpace"}}), c.May(method.Need{Path: "/vms/" + vmid, Privileges: []string{"VM.Backup"}}))
		if err != nil || c.Can("/vms", "VM.Backup") {
			return err
		}
		number, _ := strconv.ParseUint(vmid, 10, 32) // its form was checked
		if present, err := series.Present(d.Tree, uint32(number)); err != nil || present.Exists {
			return err
		}
	}
	return c.May(method.Need{Path: at, Privileges: []string{"Datastore.Allocate"}})
}

// decide applies the rule that is asked for, or that of the storage.
func (d domain) decide(ctx context.Context, values map[string]string, kind string) ([]storage.Candidate, error) {
	id := values["storage"]
	s, _, err := d.Activate(ctx, id)
	if err == nil {
		err = s.Keeps(storage.Backup)
	}
	if err != nil {
		return nil, err
	}
	rule := cmp.Or(values[keyKeep], s.Retention())
	if rule == "" {
		return nil, fmt.Errorf("no prune-backups options configured for storage '%s'", id)
	}
	keep, err := storage.ParseRetention(rule)
	if err != nil {
		return nil, method.BadParameter(map[string]string{keyKeep: err.Error()})
	}
	vmid, _ := strconv.ParseUint(values["vmid"], 10, 32) // 0 if it was not given
	if values[keyWithNext] == "1" {
		if vmid == 0 || kind == "" {
			return nil, method.BadParameter(map[string]string{keyWithNext: "needs vmid and type"})
		}
		return prune.DecideAfterNext(ctx, d.Catalog, id, keep, kind, uint32(vmid))
	}
	return prune.Decide(ctx, d.Catalog, id, keep, kind, uint32(vmid))
}

func (d domain) foresee(ctx context.Context, c *method.Call) (any, error) {
	decided, err := d.decide(ctx, c.Values, c.Values["type"])
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, b := range decided {
		r := method.Record{"volid": b.ID, "ctime": b.Created, "mark": string(b.Mark), "type": b.Type}
		if b.VMID != 0 {
			r["vmid"] = b.VMID
		}
		all = append(all, r)
	}
	return all, nil
}

// prune has a task remove what the rule does not keep.
func (d domain) prune(ctx context.Context, c *method.Call) (any, error) {
	r := task.Request{Type: pruneTask, User: c.Caller.String(), Params: map[string]string{}}
	for parameter, key := range map[string]string{"storage": "storage", keyKeep: keyKeep, "type": keyGuestType, "vmid": "vmid"} {
		if value := c.Values[parameter]; value != "" {
			r.Params[key] = value
		}
	}
	r.ID = strings.TrimPrefix(c.Values["vmid"]+"@"+c.Values["storage"], "@")
	return task.Asking{Tree: d.Tree, Node: d.Node}.Hand(ctx, r)
}

// runPrune is the task. One that cannot be removed saves no other.
func (d domain) runPrune(ctx context.Context, r task.Request, log *task.Log) error {
	decided, err := d.decide(ctx, r.Params, r.Params[keyGuestType])
	for _, b := range decided {
		if b.Mark != storage.Remove {
			continue
		}
		log.Printf("removing backup '%s'", b.ID)
		err = errors.Join(err, d.Free(ctx, b.ID))
	}
	return err
}
