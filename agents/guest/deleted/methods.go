package deleted

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	guestmethods "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// A Domain is the trash as it is asked about on one node.
type Domain struct {
	Storages storage.Catalog
	Logs     string // of this node's tasks
}

// Table returns the methods about the trash.
func Table(d Domain) []method.Method {
	const at = " /etcpve/trash"
	entry := tasks.Parameters(emptyType)
	pool := schema.Keys{"pool": schema.Named("pve-poolid").Help("Only what counts toward the quota of this pool. With it, VM.Allocate on the pool is enough.")}
	return method.Table(schema.Keys{"vmid": method.VMID().Must()}, []method.Method{
		{At: "GET" + at, Tool: "pvesm trash list", Text: "List the deleted guests and volumes in the trash.", Authorize: authorizeList, Do: d.list, Keys: pool,
			Columns: "vmid entry reason type name node expires volumes"},
		{At: "POST" + at + "/{vmid}", Tool: "pvesm trash restore <vmid>", Authorize: d.authorizeChange, Do: method.Silent(d.restore), Keys: entry,
			Text: "Restore a guest from the trash with its firewall and memberships, or a volume as an unused disk."},
		{At: "DELETE" + at + "/{vmid}", Tool: "pvesm trash empty <vmid>", Text: "Permanently delete a trash entry and its volumes.", Authorize: d.authorizeChange, Do: d.empty,
			Keys: pool.With(entry)},
	}...)
}

func (d Domain) list(ctx context.Context, c *method.Call) (any, error) {
	bin := trash.Dir(ctx, d.Storages.Tree)
	u, e1 := Measure(bin)
	days, e2 := bin.Days()
	pool := c.Values["pool"]
	isAuditor := pool == "" && mayAll(c, auditNeeds()) == nil
	if u.Damaged != nil && isAuditor {
		c.Warnf("%s", u.Damaged)
	}
	if text := u.warning(); text != "" && isAuditor {
		c.Warnf("%s", text)
	}
	all := []method.Record{}
	for _, e := range u.Entries {
		isOwn := isRemovedBy(c, bin, e.Entry)
		isShown := isOwn || isAuditor && c.Can(fmt.Sprint("/vms/", e.VMID), "VM.Audit")
		if pool != "" {
			isShown = isChargedTo(bin.View, e.Entry, pool)
		}
		if !isShown || e.Denies(c.Caller.User, bin.View) {
			continue
		}
		r := d.describe(bin, e.Entry, days)
		r["bytes"], r["may-restore"] = e.Bytes, method.Flag(isOwn || mayAll(c, changeNeeds(e.VMID)) == nil)
		if isAuditor { // others may not read permissions and jobs
			memberships := []string{}
			for _, m := range e.Memberships {
				memberships = append(memberships, m.String())
			}
			r["memberships"] = memberships
		}
		all = append(all, r)
	}
	return all, errors.Join(e1, e2)
}

func (d Domain) describe(bin trash.Bin, e trash.Entry, days int) method.Record {
	hasFirewall, _ := bin.View.Exists(e.FirewallPath())
	r := method.Record{"vmid": int64(e.VMID), "entry": e.Name, "reason": string(e.Reason), "time": e.Time.Unix(), "node": e.Node, "firewall": method.Flag(hasFirewall)}
	r.Put("type", string(e.Kind))
	r.Put("user", e.User)
	r.Put("name", bin.NameOf(e))
	volumes := slices.Clone(e.Volumes)
	for _, c := range e.Copies {
		volumes = append(volumes, fmt.Sprintf("%s (copy on %s)", c.Volume, c.Node))
	}
	r.Put("volumes", strings.Join(volumes, ","))
	r.Put("missing", strings.Join(missingVolumes(bin, e), ","))
	if err := d.checkRestore(bin, e); err != nil {
		r["obstacle"], r["vmid-taken"] = err.Error(), method.Flag(errors.Is(err, errTaken))
	}
	if at, expires := e.Expires(days); expires {
		r["expires"] = at.Unix()
	}
	return r
}

// missingVolumes returns the disks that an entry's configuration names, and that have left the trash.
func missingVolumes(bin trash.Bin, e trash.Entry) []string {
	text, _ := bin.View.Text(e.ConfigPath()) // checkRestore reports an entry without it
	if text == "" || e.Reason == trash.Moved {
		return nil
	}
	c, _ := guest.Parse(e.Kind, e.VMID, text)
	return slices.DeleteFunc(trash.OwnVolumes(c), func(volume string) bool {
		holding, err := bin.Holding(volume, "")
		return err != nil || len(holding) > 0 || guest.IsCloudInit(volume)
	})
}

// checkRestore returns why an entry cannot be restored now.
func (d Domain) checkRestore(bin trash.Bin, e trash.Entry) error {
	g, exists, err := bin.View.Locate(e.VMID)
	if err != nil {
		return err
	}
	if e.Reason == trash.VolumeRemoved {
		isLocal := func(volume string) bool {
			at, err := d.Storages.Locate(volume)
			return err != nil || !at.Config.Shared()
		}
		if i := slices.IndexFunc(e.Volumes, isLocal); i >= 0 && exists && g.Node != e.Node {
			return fmt.Errorf("volume '%s' is on node %s, but guest %d is on node %s: migrate the guest to %[2]s first", e.Volumes[i], e.Node, e.VMID, g.Node)
		}
		return nil
	}
	_, moved, err := bin.View.Locate(e.MovedTo)
	if err != nil {
		return err
	}
	if e.Reason == trash.Moved && moved {
		return fmt.Errorf("guest %d was renamed to %d: rename its file back, or renumber it", e.VMID, e.MovedTo)
	}
	if kept, _ := bin.View.Exists(e.ConfigPath()); !kept {
		return fmt.Errorf("trash entry %s no longer has a configuration: restore it from .history or from a backup", e.ID())
	}
	if exists {
		return vmidIsTaken(e)
	}
	return nil
}

var errTaken = errors.New("is now used by another guest: renumber or destroy that guest first")

func vmidIsTaken(e trash.Entry) error {
	return fmt.Errorf("the VMID %d %w", e.VMID, errTaken)
}

// chosen returns the entry that a call names, unless the caller had no access to its guest.
func (d Domain) chosen(bin trash.Bin, c *method.Call) (trash.Entry, error) {
	e, err := choose(bin, guestmethods.VMIDOf(c, "vmid"), c.Values["entry"], c.Values["pool"])
	if err == nil && e.Denies(c.Caller.User, bin.View) {
		err = method.Forbid(fmt.Errorf("no access to guest %d", e.VMID))
	}
	return e, err
}

// restore renames the entry's configuration back, as an operator can. The file system does the rest.
func (d Domain) restore(ctx context.Context, c *method.Call) error {
	tree := d.Storages.Tree
	bin := trash.Dir(ctx, tree)
	e, err := d.chosen(bin, c)
	if err != nil {
		return err
	}
	if err := d.checkRestore(bin, e); err != nil {
		return err
	}
	if e.Reason == trash.VolumeRemoved {
		return d.restoreVolumes(ctx, bin, e, c)
	}
	missing := missingVolumes(bin, e)
	err = tree.RenameExclusive(e.ConfigPath(), e.Path())
	if errors.Is(err, unix.EEXIST) {
		return vmidIsTaken(e)
	}
	if err == nil && len(missing) > 0 {
		c.Warnf("guest %d names volumes that were no longer in the trash: %s", e.VMID, strings.Join(missing, ", "))
	}
	return err
}

func (d Domain) restoreVolumes(ctx context.Context, bin trash.Bin, e trash.Entry, c *method.Call) error {
	g, exists, err := bin.View.Locate(e.VMID)
	if err != nil {
		return err
	}
	for _, volume := range e.Volumes {
		if !exists {
			c.Warnf("volume '%s' was restored from the trash, but there is no guest %d on node %s to add it to", volume, e.VMID, e.Node)
			continue
		}
		files := conf.Files{Tree: d.Storages.Tree, Node: g.Node, Kind: g.Kind}
		if err := files.Edit(ctx, g.VMID, func(c *guest.Config) error { return guestkit.AddUnused(c.Main, volume) }); err != nil {
			return err
		}
	}
	return bin.Forget(e)
}

// empty has the task done by the entry's node, or by this one if that is not online.
func (d Domain) empty(ctx context.Context, c *method.Call) (any, error) {
	bin := trash.Dir(ctx, d.Storages.Tree)
	e, err := d.chosen(bin, c)
	if err != nil {
		return nil, err
	}
	asking := task.Asking{Tree: d.Storages.Tree, Node: d.Storages.Node, Line: c.Line, LogDir: d.Logs}
	m, err := bin.View.Members()
	if err != nil {
		return nil, err
	}
	if m.Nodes[e.Node].Online && e.Node != asking.Node {
		asking.Node, asking.LogDir = e.Node, ""
	}
	return asking.Answer(ctx, emptyRequest(e, c.Caller.String()))
}
