// Package verbs implements the tasks of containers.
//
// It has the parts that only containers need: start and stop, growing a file system with its volume,
// and resetting the identity of a clone. Snapshots, clones, templates, removal and migration are
// shared with VMs. To start a container it writes the power file for the agent.
package verbs

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/identity"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/kinds"
	"etcpve/agents/guest/move"
	"etcpve/agents/guest/snapshot"
	"etcpve/agents/guest/verbs"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/mounted"
	"etcpve/agents/lxc/node"
	"etcpve/agents/lxc/record"
	"etcpve/agents/lxc/setup"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Of is the work of all guests on a container.
func Of(j job.Job) verbs.Work {
	at := node.Disks{Node: j.Guest.(node.Node), VMID: j.VMID}
	return verbs.Work{Job: j, Live: at, Cloner: cloner{j}, Take: func(c *guest.Config, key string) error {
		c.Main.Delete(key)
		return nil
	}}
}

// Types of tasks that are not called as those of other guests.
const (
	Move   = "move_volume"
	Rescan = "vzrescan" // Proxmox VE does it without a task
	Fsck   = "vzfsck"   // likewise
)

// Tasks are those of the containers of a node.
func Tasks(at node.Node) kinds.Tasks {
	is := func(what string) string { return guestkit.TaskType(layout.LXC, what) }
	run := func(do func(power, context.Context) error) kinds.Verb {
		return func(ctx context.Context, j job.Job) error {
			return j.WithHookOutput(ctx, func() error { return do(power{j, at}, ctx) })
		}
	}
	tasks := kinds.Work{Kind: layout.LXC, Job: at.Job, Guest: Of, Snapshots: func(j job.Job) snapshot.Work { return snapshot.Work{Job: j, Returned: at.Release} }}.Tasks(
		map[string]kinds.Verb{
			is("start"): run(power.start), is("stop"): run(power.stop), is("shutdown"): run(power.shutdown), is("reboot"): run(power.reboot),
			is("suspend"): run(power.suspend), is("resume"): run(power.resume), is("config"): configure, "resize": resize, Fsck: fsck,
			Move: func(ctx context.Context, j job.Job) error { return Of(j).Move(ctx) }, Rescan: func(ctx context.Context, j job.Job) error { return Of(j).Rescan(ctx) },
		},
		map[string]kinds.Verb{
			is("reboot"): run(power.RepairReboot), "resize": repairResize, Fsck: repairFsck,
			is("config"): func(ctx context.Context, j job.Job) error {
				if err := at.UnmountAside(ctx, j.VMID); err != nil {
					return err
				}
				return Of(j).RepairConfigure(ctx)
			},
			Move: func(ctx context.Context, j job.Job) error { return Of(j).RepairMove(ctx) },
		})
	moves := move.Verbs{Send: is("migrate"), Receive: is("tunnel"), Job: at.Job, Guests: still{}}
	task.Register(tasks.Handlers, moves.Handlers())
	task.Register(tasks.Repairs, moves.Repairs())
	tasks.Handlers[is("destroy")] = forgetting(at, tasks.Handlers[is("destroy")])
	return tasks
}

// forgetting removes what a container has printed with it.
func forgetting(at node.Node, destroy task.Handler) task.Handler {
	return func(ctx context.Context, r task.Request, said *task.Log) error {
		if err := destroy(ctx, r, said); err != nil {
			return err
		}
		vmid, err := conf.VMID(r.ID)
		if err != nil {
			return err
		}
		return record.RemovePrinted(at.Output, vmid)
	}
}

// required are settings that no container can do without, and one that is for good: the
// files would belong to others.
func required(ch edit.Change, before, _ *guest.Section) error {
	usesProfile := ch.Set.Has("use") || before.Has("use") && !slices.Contains(ch.Delete, "use")
	for _, key := range []string{"memory", "rootfs", "ostype"} {
		if isInherited := key == "memory" && usesProfile; slices.Contains(ch.Delete, key) && !isInherited {
			return edit.Refusal{Key: "delete", Reason: "unable to delete required option '" + key + "'"}
		}
	}
	if ch.Set.Has(guest.Image) && before.HasRootVolume() && !before.Has(guest.ImageRootKey) {
		return edit.Refusal{Key: guest.Image, Reason: guest.NotFromImage}
	}
	if ch.Set.Has(guest.ImageRootKey) || slices.Contains(ch.Delete, guest.ImageRootKey) {
		return edit.Refusal{Key: guest.ImageRootKey, Reason: "cannot be changed, because it describes what is in the root volume"}
	}
	if slices.Contains(ch.Delete, "unprivileged") || ch.Set.Has("unprivileged") && ch.Set.Bool(layout.LXC, "unprivileged") != before.Bool(layout.LXC, "unprivileged") {
		return edit.Refusal{Key: "unprivileged", Reason: "cannot be changed, because the ownership of the container's files depends on it"}
	}
	return nil
}

// checkConflicts refuses a mount point or NIC that cannot work beside the others.
func checkConflicts(ch edit.Change, after *guest.Section) error {
	if c, found := guest.ConflictOf(after, ch.Set.Keys()...); found {
		return edit.Refusal{Key: c.Key, Reason: c.Reason}
	}
	return nil
}

// follow changes the settings that depend on those of a change.
func follow(ch edit.Change, c *guest.Config) {
	c.Main.FollowRoot(c.Main, ch.Set.RootVolume())
	keepUnprivileged(ch, c.Main)
	environment(ch, c)
}

// keepUnprivileged writes down the default that the line image implies, before a change removes that line.
// The change may have been authorized for an earlier file, which had the line unprivileged.
func keepUnprivileged(ch edit.Change, s *guest.Section) {
	if slices.Contains(ch.Delete, guest.Image) && s.SourceKey(layout.LXC) == guest.Image && !s.Has("unprivileged") {
		s.Set("unprivileged", "1")
	}
}

// environment takes the variables away that are to go, which the file has as raw settings.
func environment(ch edit.Change, c *guest.Config) {
	if !slices.Contains(ch.Delete, "env") {
		return
	}
	all := len(c.Main.Raw)
	c.Main.Set("env", "")
	if c.Main = c.Main.Unfolded(); len(c.Main.Raw) < all {
		c.Main.Set("env", "") // which is what the change takes away
	}
}

// Read returns the change that the parameters of a command ask for.
func Read(params map[string]string) (edit.Change, error) {
	return edit.Read(edit.Rules{Kind: layout.LXC, Check: required, CheckValues: checkConflicts, Follow: follow}, params)
}

// configure changes settings, with the volumes that this makes and gives up.
func configure(ctx context.Context, j job.Job) error {
	change, err := Read(j.Params)
	if err != nil {
		return err
	}
	c, err := j.Unlocked(ctx)
	if err == nil {
		err = j.Fresh(c)
	}
	if err != nil {
		return err
	}
	if err := change.TakeBack(edit.Waiting(j.Said(j.VMID)), j.CloudDrive(j.VMID)); err != nil {
		return err
	}
	w := Of(j)
	if err := errors.Join(change.Check(c), w.CheckHook(change.Set.Get("hookscript"))); err != nil {
		return err
	}
	return w.ChangeAndApply(ctx, c, change)
}

// resize grows a volume and the file system on it.
func resize(ctx context.Context, j job.Job) error {
	if _, err := j.Unlocked(ctx); err != nil {
		return err
	}
	if err := j.Keep(job.BegunKey, "1"); err != nil {
		return err
	}
	if err := Of(j).Resize(ctx); err != nil {
		return err
	}
	return fit(ctx, j, false)
}

// repairResize grows the file system too. What stands in the way of that is for a person to look at.
func repairResize(ctx context.Context, j job.Job) error {
	if err := Of(j).RepairResize(ctx); err != nil || !j.Bool(job.BegunKey) {
		return err
	}
	c, _ := j.Load(ctx, j.VMID)                                   // fit reports that error
	isTemplate := c != nil && c.Main.Bool(layout.LXC, "template") // the task has said that its volume is write-protected
	if err := fit(ctx, j, true); err != nil && !isTemplate {
		j.Log.Warnf("the file system could not be grown: %s", err)
	}
	return nil
}

// fit grows the file system on the task's volume, unless the container has it mounted. A check
// that was killed leaves its mark in the volume, which would refuse every mount.
func fit(ctx context.Context, j job.Job, killed bool) error {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return err
	}
	v, err := guest.ParseVolume(layout.LXC, j.Text("disk"), c.Main.Get(j.Text("disk")))
	if err != nil {
		return err
	}
	disks := node.Disks{Node: j.Guest.(node.Node), VMID: j.VMID}
	return j.WithLock(ctx, j.VMID, func(conf.Files) error { // the agent does not start it meanwhile
		if _, open, err := j.Open(ctx, v.Volume); err != nil || open {
			return err
		}
		if killed {
			if err := disks.Release(ctx, v.Volume); err != nil {
				return err
			}
		}
		return disks.Fit(ctx, v.Volume)
	})
}

// A cloner makes copies of containers that are off.
type cloner struct{ job.Job }

// Renew gives the settings of a clone an identity of their own.
func (j cloner) Renew(ctx context.Context, made *guest.Section) {
	identity.Address(layout.LXC, made, j.Datacenter(ctx).Get("mac_prefix"), true)
	if name := j.Text("hostname"); name != "" {
		made.Set("hostname", name)
	}
}

// tree is where a clone is mounted for a moment.
func (j cloner) tree() mounted.Tree {
	return mounted.Tree{Catalog: j.Catalog, Dir: filepath.Join(j.Guest.(node.Node).RunDir, j.Text("newid")+".clone"), MapOwners: true}
}

// RenewFiles has the clone find a machine-id of its own: some DHCP servers would give it the
// address of its original.
func (j cloner) RenewFiles(ctx context.Context, made *guest.Section) error {
	for _, v := range guest.Volumes(layout.LXC, made) {
		if _, _, owned := v.Storage(); owned { // and may be a copy of what was in use
			if err := j.Guest.(node.Node).Release(ctx, v.Volume); err != nil {
				return err
			}
		}
	}
	tree := j.tree()
	root, err := tree.Open(ctx, made)
	if err != nil {
		return err
	}
	ct, err := setup.Open(tree.Dir, made)
	if err == nil {
		err = errors.Join(ct.Clone(), ct.Close())
	}
	return errors.Join(err, tree.Flush(root, made), root.Close(), tree.Remove(context.WithoutCancel(ctx)))
}

// Copy refuses what no storage can do: a file system is not copied while it is written to.
func (cloner) Copy(context.Context, []verbs.Copy) error {
	return errors.New("a container that runs can only be cloned from a snapshot: stop it, or choose a snapshot with --snapname")
}

// Abandon unmounts a clone that is not complete.
func (j cloner) Abandon(ctx context.Context) error {
	return j.tree().Remove(ctx)
}

// still are guests that move while they are off.
type still struct{}

// Local names the settings of a container that use what only its node has. Devices do not
// count: most are on every node, and a container starts without one that is missing.
func (still) Local(c *guest.Config) []string { return guestkit.LocalMounts(c.Main) }

// Live refuses: nothing carries the processes of a container.
func (still) Live(context.Context, job.Job) (move.Live, error) {
	return nil, errors.New("a container cannot be migrated while it is running: use --restart, or shut it down first")
}

// Stay has nothing to let go on.
func (still) Stay(context.Context, job.Job, bool) error { return nil }

// Discard has nothing to end.
func (still) Discard(context.Context, uint32) error { return nil }

// Local names the settings of a container that use what another cluster does not have.
func Local(c *guest.Config) []string {
	return append(c.Main.Series("dev"), guestkit.LocalMounts(c.Main)...)
}
