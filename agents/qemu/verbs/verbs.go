// Package verbs registers the handlers and repairs of VM tasks: power, snapshots, disks, creation
// and removal. The packages below it do the work.
//
// A task sets the guest's "lock" where Proxmox VE does, and undoes its work when it fails. It notes
// its progress in its file, so that its repair can undo or finish the work after a crash of the
// agent.
package verbs

import (
	"context"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/kinds"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/task"
	machine "etcpve/agents/qemu/live/snapshot"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/agents/qemu/verbs/disks"
	"etcpve/agents/qemu/verbs/power"
	"etcpve/agents/qemu/verbs/provision"
	"etcpve/cfs/layout"
)

// Types of tasks, as Proxmox VE calls them.
const (
	Start, Stop, Shutdown, Reboot, Reset = "qmstart", "qmstop", "qmshutdown", "qmreboot", "qmreset"
	Suspend, Resume                      = "qmsuspend", "qmresume"
	Snapshot, DelSnapshot, Rollback      = "qmsnapshot", "qmdelsnapshot", "qmrollback"
	Create, Destroy, Clone, Template     = "qmcreate", "qmdestroy", "qmclone", "qmtemplate"
	Restore                              = "qmrestore"
	Configure, Resize, Move              = "qmconfig", "resize", "qmmove"
	CloudInit, Enroll                    = "qmcloudinit", "qmenrollkeys" // Proxmox VE does these without a task
	ImportDisk, Rescan                   = "imgcopy", "qmrescan"
	Provision                            = "qmprovision" // for clone-from in a VM's file
)

// Verbs do their work at a place.
type Verbs struct{ node.Node }

func run(do func(power.Work, context.Context) error) kinds.Verb {
	return func(ctx context.Context, j job.Job) error {
		w := power.Of(j)
		return j.WithHookOutput(ctx, func() error { return do(w, ctx) })
	}
}

// all is the work that is the same for every kind of guest, with what QEMU adds.
func all(j job.Job) verbs.Work {
	w, of := disks.Of(j), provision.Of(j)
	w.Cloner, w.Shape = of, of
	return w
}

func shared(do func(verbs.Work, context.Context) error) kinds.Verb {
	return func(ctx context.Context, j job.Job) error { return do(all(j), ctx) }
}

func shape(do func(provision.Work, context.Context) error) kinds.Verb {
	return func(ctx context.Context, j job.Job) error { return do(provision.Of(j), ctx) }
}

// tasks are those that all guests have, and those of VMs alone.
func (v Verbs) tasks(own, repairs map[string]kinds.Verb) kinds.Tasks {
	newJob := func(vmid uint32, params map[string]string, log *task.Log) job.Job {
		j := v.Job(vmid, params, log)
		j.LiveCopier = blockjob.LiveCopier{}
		return j
	}
	return kinds.Work{Kind: layout.QEMU, Job: newJob, Snapshots: machine.Of, Guest: all}.Tasks(own, repairs)
}

// Handlers returns the tasks there are.
func (v Verbs) Handlers() map[string]task.Handler {
	return v.tasks(map[string]kinds.Verb{
		Start: run(power.Work.Start), Stop: run(power.Work.Stop), Shutdown: run(power.Work.Shutdown),
		Reboot: run(power.Work.Reboot), Reset: run(power.Work.Reset),
		Suspend: run(power.Work.Suspend), Resume: run(power.Work.Resume),
		Create: shape(provision.Work.Create), Restore: shape(provision.Work.Restore),
		Configure: shared(verbs.Work.Configure), CloudInit: shape(provision.Work.CloudInit), Enroll: shape(provision.Work.Enroll),
		Move: shared(verbs.Work.Move), ImportDisk: shared(verbs.Work.ImportDisk), Rescan: shared(verbs.Work.Rescan),
		Provision: shared(func(w verbs.Work, ctx context.Context) error { return w.CreateSystem(ctx, w.CloneInPlace) }),
	}, nil).Handlers
}

// Repairs returns what cleans up after a task whose agent died. A start or stop
// needs none: its power file is written, and the agent of VMs goes on.
func (v Verbs) Repairs() map[string]task.Handler {
	return v.tasks(nil, map[string]kinds.Verb{
		Suspend: run(power.Work.RepairSuspend), Reboot: run(power.Work.RepairReboot),
		Create: shared(verbs.Work.RepairCreate), Restore: shape(provision.Work.RepairRestore),
		Configure: shared(verbs.Work.RepairConfigure), CloudInit: shape(provision.Work.RepairCloudInit), Enroll: shape(provision.Work.RepairEnroll),
		ImportDisk: shared(verbs.Work.RepairMade), Move: shared(verbs.Work.RepairMove), Provision: shared(verbs.Work.RepairSystem),
	}).Repairs
}
