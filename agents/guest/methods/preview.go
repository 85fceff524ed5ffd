package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/method"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/schema"
)

// An Obstacle returns why a task would refuse a guest with a configuration. It changes nothing, and its job has no log.
type Obstacle func(context.Context, job.Job, *guest.Config) error

// previewing is the method that makes the checks of a task without starting it.
func (d Domain) previewing() method.Method {
	destroy := d.taskKeys("destroy")
	return method.Method{At: "GET /etcpve/nodes/{node}/{kind}/{vmid}/preview", Text: "Show why an action on a guest would be refused, and what it would remove.",
		Needs: audit(), OnNode: true, Do: d.About(preview), Keys: schema.Keys{
			"action": schema.Choice(append(verbs.Previewed(), slices.Sorted(maps.Keys(d.Obstacles))...)...).Must().Help("The action to check."),
			"disk":   schema.Named("pve-configid").Help("Configuration key of the disk, if the action is about one."),
			"purge":  destroy["purge"],
			"trash":  destroy["trash"],
		}}
}

// observer is the driver of a job that only looks at its guest.
type observer struct {
	job.Driver
	runs bool
}

func (o observer) Running(context.Context, uint32) (bool, error) { return o.runs, nil }

// previewAction makes the checks of a task that all kinds of guest have, or of one that only this kind has.
func (a *Asked) previewAction(ctx context.Context, action string) (verbs.Preview, error) {
	vmid := a.Guest.VMID
	work := verbs.Work{Job: job.Job{Files: a.Files(), Catalog: a.Domain.Storages.For(vmid), Guest: observer{runs: a.Runs(ctx)}, VMID: vmid, Params: a.Params}}
	if obstacle := a.Domain.Obstacles[action]; obstacle != nil {
		return verbs.Preview{Obstacle: cmp.Or(guestkit.CheckLock(a.Guest.Config), obstacle(ctx, work.Job, a.Guest.Config))}, nil
	}
	return work.Preview(ctx, action)
}

func preview(ctx context.Context, a *Asked) (any, error) {
	p, err := a.previewAction(ctx, a.Values["action"])
	if err != nil {
		return nil, err
	}
	r := method.Record{"removed": append([]string{}, p.Removed...), "spared": append([]string{}, p.Spared...),
		"trash-days": p.TrashDays, "trash-optional": method.Flag(p.IsTrashOptional)}
	if p.Obstacle != nil {
		r["obstacle"] = p.Obstacle.Error()
	}
	if errors.Is(p.Obstacle, verbs.ErrProtected) {
		r["protected"] = 1
	}
	if inUse, ok := errors.AsType[storage.BaseInUseError](p.Obstacle); ok {
		r["clones"] = a.visibleClones(inUse)
	}
	if a.Values["action"] == "destroy" && a.Can("/", "Sys.Audit") { // others may not read permissions and jobs
		r["memberships"], err = a.endingMemberships(ctx)
	}
	return r, err
}

func (a *Asked) visibleClones(inUse storage.BaseInUseError) []method.Record {
	clones := []method.Record{}
	for _, c := range inUse.Clones {
		if a.Can(fmt.Sprint("/vms/", c.VMID), "VM.Audit") {
			clones = append(clones, method.Record{"vmid": c.VMID, "trash": method.Flag(c.IsInTrash)})
		}
	}
	return clones
}

// endingMemberships describes the references to the guest that go with it.
func (a *Asked) endingMemberships(ctx context.Context) ([]string, error) {
	all, err := trash.Dir(ctx, a.Domain.Tree).Memberships(a.Guest.VMID)
	ending := []string{}
	for _, m := range all {
		if verbs.RemovesReferencesIn(m.File, a.Bool("purge")) {
			ending = append(ending, m.String())
		}
	}
	return ending, err
}
