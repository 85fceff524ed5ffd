package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/guest/placement"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/layout"
)

const gib = 1 << 30

// A cluster is three simulated nodes with 16 GiB each, whose tasks end at once.
type cluster struct {
	*testing.T
	file    string
	now     time.Time
	nodes   map[string]*machine
	records map[string]maintenance.Record
	guests  []*Guest
	ha      HA

	failing map[string]TaskState // by the text of an action
	done    []string             // the actions that had an effect, each with its node
}

type machine struct {
	Node
	boots                    int
	packages                 []string
	needsReboot, neverBoots  bool
	problems, rebootBlockers []string
	task                     TaskState

	startsNothing, startsNoContainer bool
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, now: time.Unix(2e9, 0), nodes: map[string]*machine{}, records: map[string]maintenance.Record{}, failing: map[string]TaskState{}}
	for _, name := range []string{"n1", "n2", "n3"} {
		c.join(name)
	}
	return c
}

func (c *cluster) join(name string) {
	c.nodes[name], c.records[name] = &machine{Node: Node{Online: true, Node: placement.Node{CPUs: 8, Memory: 16 * gib}}}, maintenance.Record{}
}

// vm adds a running VM.
func (c *cluster) vm(vmid uint32, node string, memory int64) *Guest {
	g := &Guest{Guest: layout.Guest{VMID: vmid, Node: node, Kind: layout.QEMU}, ID: fmt.Sprint("id", vmid), State: Running, Needs: placement.Needs{CPUs: 2, Memory: memory * gib}}
	c.guests = append(c.guests, g)
	return g
}

func (c *cluster) offer(packages ...string) {
	for _, m := range c.nodes {
		m.packages = packages
	}
}

func (c *cluster) look(node string) (Desired, Observed) {
	d, m := Desired{Config: maintenance.Parse(c.file), Node: node, Records: c.records}, c.nodes[node]
	o := Observed{Now: c.now, Quorate: true, Nodes: map[string]Node{}, HA: c.ha, Task: m.task, BootID: fmt.Sprint(m.boots),
		NeedsReboot: m.needsReboot, Packages: m.packages, Problems: m.problems, RebootBlockers: m.rebootBlockers}
	for name, other := range c.nodes {
		n := other.Node
		n.Free = n.Memory
		for _, g := range c.guests {
			if g.Node == name && g.State == Running {
				n.Free -= g.Memory
			}
		}
		o.Nodes[name] = n
	}
	for _, g := range c.guests {
		if g.OnDrain, g.Balance = d.PolicyOf(g.VMID, nil, ""); g.Node == node || c.records[node].Guest(g.VMID) != nil {
			o.Guests = append(o.Guests, *g)
		}
	}
	return d, o
}

// step lets one node act, and reports whether it did.
func (c *cluster) step(node string) bool {
	a := Next(c.look(node)).Action
	if a == nil {
		return false
	}
	c.now = c.now.Add(sampleLag)
	if a.Verb != Note {
		c.done = append(c.done, node+": "+a.Text)
		c.perform(c.nodes[node], a)
	}
	record, err := maintenance.RecordFile(node).Parse(a.New.Encode())
	if c.records[node] = record; err != nil {
		c.Fatal(err)
	}
	return true
}

func (c *cluster) perform(m *machine, a *Action) {
	switch a.Verb {
	case EnableHA, DisableHA:
		c.ha.Maintenance, c.ha.EvacuatesVMs = a.Verb == EnableHA, false
		return
	case EvacuateVMs:
		c.ha.EvacuatesVMs = true
		return
	case StartPaused:
		g := c.guests[slices.IndexFunc(c.guests, func(g *Guest) bool { return g.VMID == a.Guest.VMID })]
		if g.Paused, g.Crashed = true, c.nodes[g.Node].startsNothing; !g.Crashed {
			g.State = Running
		}
		return
	case Reboot:
		if !m.neverBoots {
			m.boots, m.needsReboot = m.boots+1, false
		}
		return
	}
	a.New.Task = &maintenance.Task{Verb: string(a.Verb), VMID: a.Guest.VMID, Text: a.Text}
	m.task = c.failing[a.Text]
	if delete(c.failing, a.Text); m.task.HasEnded {
		return
	}
	m.task.HasEnded = true
	i := slices.IndexFunc(c.guests, func(g *Guest) bool { return g.VMID == a.Guest.VMID })
	switch a.Verb {
	case Migrate, Balance:
		if c.guests[i].Node = a.Target; a.Guest.Kind == layout.LXC && c.nodes[a.Target].startsNoContainer {
			c.guests[i].State = Stopped
		}
	case ShutDown:
		c.guests[i].State, c.guests[i].Paused = Stopped, false
	case Start:
		if c.nodes[a.Guest.Node].startsNothing {
			m.task.Error = "no memory"
		} else {
			c.guests[i].State = Running
		}
	case Upgrade:
		m.needsReboot = slices.Contains(m.packages, "linux-image-amd64") || slices.Contains(m.packages, "dbus")
		m.packages = nil
	}
}

// settle lets the nodes act in turn until none does, and returns what they have done.
func (c *cluster) settle() string {
	c.done = nil
	for range 1000 {
		hasActed := false
		for _, node := range slices.Sorted(maps.Keys(c.nodes)) {
			hasActed = c.nodes[node].Online && c.step(node) || hasActed
		}
		if !hasActed {
			return strings.Join(c.done, "\n")
		}
	}
	c.Fatalf("the nodes do not come to rest: %q", c.done[:min(len(c.done), 20)])
	return ""
}

func (c *cluster) expect(actions ...string) {
	c.Helper()
	if got, want := c.settle(), strings.Join(actions, "\n"); got != want {
		c.Fatalf("got the actions\n%s\nwant\n%s", got, want)
	}
}

func (c *cluster) expectWaiting(node string, reasons ...string) {
	c.Helper()
	if got := Next(c.look(node)).Waiting; !slices.Equal(got, reasons) {
		c.Fatalf("%s waits for %q, want %q", node, got, reasons)
	}
}

func (c *cluster) expectFailure(node, text string) {
	c.Helper()
	if got := c.records[node].Failure; !strings.Contains(got, text) {
		c.Fatalf("the failure of %s is %q, want %q", node, got, text)
	}
}

func (c *cluster) resume(node string) {
	r := c.records[node]
	Resume(&r, c.now)
	c.records[node] = r
}

func (c *cluster) expectIdle() {
	c.Helper()
	for node, r := range c.records {
		if !r.IsIdle() {
			c.Errorf("%s still has work: %s", node, r.Encode())
		}
	}
}
