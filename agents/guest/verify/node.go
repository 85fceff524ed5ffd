package verify

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/kinds"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A Node is the local node with its storages and guests.
type Node struct {
	Catalog storage.Catalog
	Runners map[layout.Kind]kinds.Runner
}

// A check is one look at a node.
type check struct {
	storage.Catalog
	Report

	view        *view.View
	guests      map[uint32]layout.Guest
	holders     map[uint32]holding.Record
	busy        map[uint32]string // the UPID of an unfinished task, by VMID
	listed      map[string]uint32 // the guests' volumes on the node's storages, each with the VMID in its name
	unreachable map[string]bool   // the storages that could not be listed
	referenced  map[string]bool   // the volumes that the node's guests name
}

// Check compares the node with the files.
func (n Node) Check(ctx context.Context) (Report, error) {
	c := &check{Catalog: n.Catalog, view: view.Of(n.Catalog.Tree), guests: map[uint32]layout.Guest{}, busy: map[uint32]string{},
		listed: map[string]uint32{}, unreachable: map[string]bool{}, referenced: map[string]bool{}}
	if c.Tree.IsReadOnly() {
		return Report{}, errors.New("it has no quorum, so its files may be outdated")
	}
	if err := errors.Join(c.readTasks(), c.readGuests(), c.listVolumes(ctx)); err != nil {
		return Report{}, err
	}
	for _, g := range c.guests {
		if c.nodeOf(g) == c.Node {
			c.checkGuest(ctx, g)
		}
	}
	c.findOrphanVolumes(ctx)
	err := errors.Join(c.checkProcesses(n.Runners), c.checkRecords())
	return c.Report, err
}

func (c *check) add(f Finding) { c.Findings = append(c.Findings, f) }

// addError reports that an object could not be checked.
func (c *check) addError(vmid uint32, object string, err error) {
	c.add(Finding{Kind: NotChecked, VMID: vmid, Node: c.Node, Text: fmt.Sprintf("%s was not checked: %s", object, err), Advice: "remove the cause, and verify again"})
}

func (c *check) readGuests() error {
	all, err := guestkit.All(c.Tree)
	if err != nil {
		return err
	}
	for _, g := range all {
		c.guests[g.VMID] = g
	}
	c.holders, err = holding.All(c.Tree)
	return err
}

// readTasks finds the guests that a task of any node works on, or has yet to repair.
func (c *check) readTasks() error {
	nodes, err := c.view.List("nodes")
	for _, node := range nodes {
		recent, failure := task.Recent(c.Tree, node)
		err = errors.Join(err, failure)
		for _, f := range slices.DeleteFunc(recent, func(f task.File) bool { return !f.IsUnfinished() }) {
			for _, vmid := range tasks.NamedGuests(f.Request.Type, f.Request.ID, f.Request.Params) {
				c.skipBusy(vmid, f.Name)
			}
		}
	}
	return err
}

func (c *check) skipBusy(vmid uint32, upid string) {
	c.busy[vmid] = upid
	c.add(Finding{Kind: NotChecked, VMID: vmid, Text: fmt.Sprintf("guest %d was not checked: the task %s has not ended", vmid, upid), Advice: "verify again when the task has ended"})
}

// nodeOf returns the node that has a guest's local volumes: its holder, or else the node of its file.
func (c *check) nodeOf(g layout.Guest) string {
	if held := c.holders[g.VMID]; held.Holds(g.Kind) {
		return held.Node
	}
	return g.Node
}

func (c *check) checkGuest(ctx context.Context, g layout.Guest) {
	config, _, err := c.view.Guest(g)
	switch {
	case c.busy[g.VMID] != "" || errors.Is(err, fs.ErrNotExist): // it has just been moved or deleted
	case err != nil:
		c.addError(g.VMID, nameOf(g), err)
	default:
		c.checkLock(g, config)
		c.checkVolumes(ctx, g, config)
	}
}

// checkLock reports what a task has left in the configuration of a guest that no task works on.
func (c *check) checkLock(g layout.Guest, config *guest.Config) {
	if lock := config.Main.Get("lock"); lock != "" && lock != guestkit.LockSuspended {
		switch why, err := guestkit.WhyLockLasts(c.view, config); {
		case err != nil:
			c.addError(g.VMID, nameOf(g), err)
		case why == "":
			c.add(Finding{Kind: StaleLock, VMID: g.VMID, Node: g.Node, Text: fmt.Sprintf("%s is locked (%s), but no task works on it", nameOf(g), lock),
				Advice: "unless the lock was set by hand: " + command(g, "unlock") + guestkit.UnlockCaveat(config)})
		}
	}
	if err := guestkit.CheckSavedMemory(config); err != nil {
		c.add(Finding{Kind: StaleMemory, VMID: g.VMID, Node: g.Node, Volume: config.Main.Get("vmstate"),
			Text: nameOf(g) + " cannot start, because its saved memory may be outdated", Advice: err.Error()})
	}
	for name, snapshot := range config.Snapshots {
		if state := snapshot.Get("snapstate"); state != "" {
			c.add(Finding{Kind: IncompleteSnapshot, VMID: g.VMID, Node: g.Node, Text: fmt.Sprintf("snapshot '%s' of %s is incomplete (%s)", name, nameOf(g), state),
				Advice: command(g, "delsnapshot", name, "--force")})
		}
	}
}

// restartAgents is the advice for what a running agent corrects by itself.
const restartAgents = "systemctl restart pveagent"

// checkProcesses compares the guests that run on the node with their files and holder records.
func (c *check) checkProcesses(runners map[layout.Kind]kinds.Runner) error {
	for kind, runner := range runners {
		started, err := runner.Started()
		if err != nil {
			return err
		}
		for _, vmid := range started {
			if c.busy[vmid] == "" && runner.Alive(vmid) {
				c.Running = append(c.Running, vmid)
				c.checkProcess(layout.Guest{VMID: vmid, Node: c.Node, Kind: kind})
			}
		}
	}
	for vmid, held := range c.holders {
		if held.IsHeldBy(c.Node) && held.Runs() && c.busy[vmid] == "" && !slices.Contains(c.Running, vmid) {
			c.add(Finding{Kind: StaleRecord, VMID: vmid, Node: c.Node, Advice: restartAgents,
				Text: fmt.Sprintf("%s says that guest %d runs on node %s, but it does not", holding.Path(vmid), vmid, c.Node)})
		}
	}
	return nil
}

func (c *check) checkProcess(g layout.Guest) {
	f := Finding{VMID: g.VMID, Node: c.Node, Text: fmt.Sprintf("%s runs on node %s, but ", nameOf(g), c.Node)}
	switch file, held := c.guests[g.VMID], c.holders[g.VMID]; {
	case file.Kind != g.Kind:
		f.Kind, f.Text = RunsWithoutConfig, f.Text+"has no configuration"
		f.Advice = fmt.Sprintf("pvesm trash restore %d, or %s", g.VMID, command(g, "stop"))
	case held.IsElsewhere(c.Node):
		f.Kind, f.Text, f.Advice = RunsElsewhere, f.Text+"node "+held.Node+" holds it", restartAgents
	case file.Node != c.Node:
		f.Kind, f.Text = RunsElsewhere, f.Text+"its configuration is on node "+file.Node
		f.Advice = fmt.Sprintf("mv /etc/pve/%s /etc/pve/%s", file.Path(), g.Path())
	case !held.Runs():
		f.Kind, f.Text, f.Advice = StaleRecord, f.Text+holding.Path(g.VMID)+" does not say so", restartAgents
	default:
		return
	}
	c.add(f)
}

// checkRecords finds the records of guests that are neither configured nor in the trash.
func (c *check) checkRecords() error {
	for _, dir := range []string{inventory.Dir, replica.Dir} {
		names, err := c.view.List(dir)
		if err != nil {
			return err
		}
		for _, name := range names {
			vmid, isRecord := layout.ParseVMID(name)
			if _, exists := c.guests[vmid]; !isRecord || exists || c.busy[vmid] != "" {
				continue
			}
			path := dir + "/" + name
			if isStale, err := c.isStaleRecord(vmid, path); err != nil {
				c.addError(vmid, path, err)
			} else if isStale {
				c.add(Finding{Kind: StaleRecord, VMID: vmid, Text: fmt.Sprintf("%s is the record of a guest that does not exist", path), Advice: "rm /etc/pve/" + path})
			}
		}
	}
	return nil
}

func (c *check) isStaleRecord(vmid uint32, path string) (bool, error) {
	if entries, err := trash.Of(c.view).Entries(vmid); err != nil || len(entries) > 0 {
		return false, err
	}
	if path != inventory.Path(vmid) {
		return true, nil
	}
	r, err := inventory.Read(c.view, vmid)
	return len(r.Volumes) > 0, err // an emptied record may stay
}

// nameOf returns a name such as "VM 100".
func nameOf(g layout.Guest) string { return fmt.Sprint(guestkit.Noun(g.Kind), " ", g.VMID) }

// command returns a command line such as "qm unlock 100".
func command(g layout.Guest, verb string, arguments ...string) string {
	return strings.Join(append([]string{guestkit.Tool(g.Kind), verb, fmt.Sprint(g.VMID)}, arguments...), " ")
}
