package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/placement"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/method"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Options say where the methods work.
type Options struct {
	Tree    pvefs.Tree // the cluster file system
	Node    string     // the local node
	Catalog storage.Catalog

	// Methods has those that activate a copy, read a backup's settings and restore a guest. They check the caller's privileges for that.
	Methods []method.Method

	// Lacking returns the drives of a guest that a replicated copy does not have.
	Lacking func(c *guest.Config, own replica.Copy, storages *section.Document) []string
}

// Table returns the methods. A recovery needs Sys.Console, as commands to HA do, because a wrong claim that
// the node is off lets the guest run twice.
func Table(o Options) []method.Method {
	storageKey := schema.Named("pve-storage-id").Help("The storage for the disks of a backup. The default is the one that each disk was on.")
	all := []method.Method{{At: "GET /etcpve/nodes/{node}/recovery", Text: "List the sources from which the guests of a dead node can be recovered, the best of each guest first.",
		Needs: method.On("/", "Sys.Console"), Do: o.list, Columns: "vmid name running source age target reason", Keys: schema.Keys{
			"vmid":    schema.Named("pve-vmid-list").Help("List only these guests."),
			"target":  method.Node().Help("Consider only this node."),
			"storage": storageKey,
		}}}
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		all = append(all, method.Method{At: "POST /etcpve/nodes/{node}/" + string(kind) + "/{vmid}/recover",
			Text:  "Give a guest whose node is switched off to another node, and start it there if it was running.",
			Needs: append(method.On("/vms/{vmid}", "VM.Migrate"), method.On("/", "Sys.Console")...),
			Do:    func(ctx context.Context, c *method.Call) (any, error) { return o.recoverGuest(ctx, c, kind) },
			Keys: schema.Keys{
				"target":  method.Node().Must().Help("The node that gets the guest."),
				"fenced":  schema.Bool().Else(0).Help("Confirm that the guest's node, which is offline, is switched off."),
				"source":  schema.Choice(FromShared, FromCopy, FromBackup).Else(FromShared).Help("Where the guest's data comes from: shared storage, the target's replicated copy, or a backup."),
				"archive": schema.Named("pve-volume-id").Help("The backup to restore."),
				"storage": storageKey,
			}})
	}
	return method.Table(schema.Keys{"vmid": method.VMID().Must()}, all...)
}

func (o Options) list(ctx context.Context, c *method.Call) (any, error) {
	node := c.Values["node"]
	if err := o.checkSilent(ctx, node); err != nil {
		return nil, err
	}
	s, err := o.newSurvey()
	if err != nil {
		return nil, err
	}
	var only []uint32
	for _, text := range schema.SplitList(c.Values["vmid"]) {
		vmid, _ := layout.ParseVMID(text) // its rule has checked it
		only = append(only, vmid)
	}
	guests, err := s.guestsOf(ctx, node, only)
	if err != nil {
		return nil, err
	}
	for _, err := range s.unreadable {
		c.Warnf("warning: there may be newer backups: %s", err)
	}
	rows := []method.Record{}
	for _, g := range plan(withChoices(guests, c.Values["target"], c.Values["storage"]), s.nodes) {
		if c.Can(fmt.Sprint("/vms/", g.VMID), "VM.Audit", "VM.Migrate") {
			rows = append(rows, rowsOf(g, s.nodes, mayEject(c, g.VMID))...)
		}
	}
	return rows, nil
}

// rowsOf returns a row for each source of a guest, or one without a source.
func rowsOf(g stranded, nodes map[string]placement.Node, mayEject bool) (rows []method.Record) {
	newRow := func(reason string) method.Record {
		row := method.Record{"vmid": int64(g.VMID), "type": string(g.Kind), "running": method.Flag(g.WasRunning), "ha": method.Flag(g.IsManaged)}
		row.Put("name", g.Name)
		row.Put("reason", reason)
		row.Put("ha_obstacle", g.HA.Obstacle)
		if g.HA.IsFrozen {
			row["frozen"] = 1
		}
		return row
	}
	for _, s := range g.Sources {
		row := newRow(s.Obstacle)
		row["source"], row["nodes"], row["notes"] = s.Kind, s.Nodes, notesByNode(g, s, nodes, mayEject)
		if g.IsManaged && !g.HA.allows(s.Kind) {
			row["ha_refuses"] = 1
		}
		row.Put("target", s.Target)
		row.Put("archive", s.Archive)
		row.Put("lacks", strings.Join(s.Lacks, ", "))
		if s.InSync {
			row["in_sync"] = 1
		} else if s.Kind != FromShared {
			row["time"], row["age"] = s.Time, max(time.Now().Unix()-s.Time, 0)
		}
		rows = append(rows, row)
	}
	if rows == nil {
		return []method.Record{newRow(g.Problem)}
	}
	return rows
}

// A request asks for the recovery of one guest.
type request struct {
	*method.Call
	guest  layout.Guest
	config *guest.Config
	target string
	ha     outlook // of a frozen resource
}

func (r request) name() string {
	return fmt.Sprintf("%s %d", guestkit.Noun(r.guest.Kind), r.guest.VMID)
}

// recoverGuest answers with the UPID of a task, unless it needs none or the caller waits.
func (o Options) recoverGuest(ctx context.Context, c *method.Call, kind layout.Kind) (any, error) {
	vmid, _ := layout.ParseVMID(c.Values["vmid"]) // its rule has checked it
	r := request{Call: c, guest: layout.Guest{VMID: vmid, Node: c.Values["node"], Kind: kind}, target: c.Values["target"]}
	v := view.Of(o.Tree)
	var err error
	if r.config, _, err = v.Guest(r.guest); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("node '%s' has no %s", r.guest.Node, r.name())
	}
	members, e1 := v.Members()
	services, e2 := v.HA()
	if err := cmp.Or(err, e1, e2, o.checkSilent(ctx, r.guest.Node)); err != nil {
		return nil, err
	}
	if !members.Nodes[r.target].Online {
		return nil, method.BadParameter(map[string]string{"target": fmt.Sprintf("node '%s' is not online", r.target)})
	}
	if _, isMember := members.Nodes[r.guest.Node]; isMember && !c.Bool("fenced") {
		return nil, fmt.Errorf("node '%s' is offline and may still run the guest; switch it off, and confirm that with --fenced", r.guest.Node)
	}
	if c.Has("archive") != (c.Values["source"] == FromBackup) {
		return nil, method.BadParameter(map[string]string{"archive": "the source 'backup' needs this parameter, and no other source takes it"})
	}
	if c.Values["source"] != FromCopy && services.Managed(resources.ID(kind, vmid)) {
		if r.ha, err = o.checkFrozen(r); err != nil {
			return nil, err
		}
	}
	undoEject, err := o.ejectMissingImages(ctx, r)
	if err != nil {
		return nil, err
	}
	answer, err := o.useSource(ctx, r)
	if err != nil {
		if failure := undoEject(); failure != nil {
			c.Warnf("the CD images of %s stay ejected: %s", r.name(), failure)
		}
	}
	return answer, err
}

func (o Options) useSource(ctx context.Context, r request) (any, error) {
	switch r.Values["source"] {
	case FromCopy:
		return o.activateCopy(ctx, r)
	case FromBackup:
		return o.restoreBackup(ctx, r)
	}
	if r.ha.IsFrozen {
		return nil, o.moveFrozen(ctx, r)
	}
	return nil, o.moveFile(ctx, r)
}

func (o Options) activateCopy(ctx context.Context, r request) (any, error) {
	return o.delegate(ctx, r, "POST /etcpve/nodes/{node}/replication/{vmid}/activate", schema.Values{"fenced": "1"}, nil)
}

// restoreBackup overrides the guest's protection, because it deletes nothing. So the caller must be allowed to switch that off.
func (o Options) restoreBackup(ctx context.Context, r request) (any, error) {
	if r.config.Main.Bool(r.guest.Kind, "protection") {
		if err := r.May(method.Need{Path: "/vms/{vmid}", Privileges: []string{"VM.Config.Options"}}); err != nil {
			return nil, fmt.Errorf("%s is protected: %w", r.name(), err)
		}
	}
	values := schema.Values{"archive": r.Values["archive"], "force": "1"}
	if r.guest.Kind == layout.LXC {
		values = schema.Values{"ostemplate": r.Values["archive"], "restore": "1", "force": "1"}
	}
	if r.Has("storage") {
		values["storage"] = r.Values["storage"]
	}
	if power.IsOn(o.Tree, r.guest.VMID) {
		values["start"] = "1"
	}
	return o.delegate(ctx, r, "POST /nodes/{node}/"+string(r.guest.Kind), values, schema.Values{tasks.RecoversFrom: r.guest.Node})
}

// delegate calls another method for the guest on its target, with the caller's privileges. The internal
// values are those that the method does not accept from its users.
func (o Options) delegate(ctx context.Context, r request, at string, values, internal schema.Values) (any, error) {
	m, c := method.Find(o.Methods, at), *r.Call
	values["node"], values["vmid"] = r.target, fmt.Sprint(r.guest.VMID)
	c.Values, c.Lists, c.Given = values, nil, nil
	if err := m.Accept(&c); err != nil {
		return nil, err
	}
	if err := m.Refuse(&c); err != nil {
		return nil, err
	}
	maps.Copy(c.Values, internal)
	return m.Do(ctx, &c)
}
