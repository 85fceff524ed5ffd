package methods

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"etcpve/agents/cluster/inventory"
	"etcpve/agents/guest/placement"
	guestview "etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/format/vmlist"
	"etcpve/cfs/layout"
)

// A survey is one reading of the cluster, the same for all callers. Nobody changes it.
type survey struct {
	number uint64
	have   inventory.Inventory
	care   map[string]string
	drains map[string]string // by node
	guests []*row
}

// A row is a guest in the list of resources, as JSON.
type row struct {
	facts
	path          string // in access control lists
	plain, pooled []byte // for those who may not see its pool, and for those who may
}

// facts are all that a row is made of.
type facts struct {
	guest         layout.Guest
	sample        sample.Guest
	labels        vmlist.Labels
	pool, hastate string
	runsAstray    bool // on an online node that does not have its file, and so takes no samples of it
}

// A surveyor lets requests that come at the same time share one reading.
type surveyor struct {
	flight singleflight.Group
	begun  atomic.Uint64

	rows map[uint32]*row // of the last survey; used within the flight
}

// survey returns one that began after the call, so callers always see their own changes.
func (d domain) survey(ctx context.Context) (*survey, error) {
	for before := d.surveyor.begun.Load(); ctx.Err() == nil; {
		shared, err, _ := d.surveyor.flight.Do("", func() (any, error) { return d.takeSurvey() })
		if s := shared.(*survey); err != nil || s.number > before {
			return s, err
		}
	}
	return nil, ctx.Err()
}

// takeSurvey reads the tree. Rows whose facts are the same as before are not written again.
func (d domain) takeSurvey() (s *survey, err error) {
	s = &survey{number: d.surveyor.begun.Add(1)}
	if s.have, err = inventory.Look(d.Tree); err != nil {
		return nil, err
	}
	if s.care, err = d.care(); err != nil {
		return nil, err
	}
	if s.drains, err = placement.Drains(d.Tree, s.have.Nodes); err != nil {
		return nil, err
	}
	rules, err := d.Who.Rules()
	if err != nil {
		return nil, err
	}
	labels, rows := d.labels(), make(map[uint32]*row, len(s.have.Guests))
	strays, err := holding.Strays(view.Of(d.Tree))
	if err != nil {
		return nil, err
	}
	for _, g := range withStrays(s.have.Guests, strays) {
		f := facts{g, s.have.Sample(g), labels(g), rules.VMs[int(g.VMID)], s.care[services[g.Kind]+":"+strconv.Itoa(int(g.VMID))], false}
		f.sample = d.completeSample(g, f.sample)
		if at, isStray := strays[g.VMID]; isStray && s.have.Online(at.Node) {
			f.guest, f.runsAstray = at, true
		} else if isStray {
			f.guest = at
		}
		r := d.surveyor.rows[g.VMID]
		if r == nil || r.facts != f {
			if r, err = f.row(s.have.Guest(g)); err != nil {
				return nil, err
			}
		}
		rows[g.VMID], s.guests = r, append(s.guests, r)
	}
	d.surveyor.rows = rows
	return s, nil
}

// withStrays adds the strays that have no configuration to a list that is sorted by VMID.
func withStrays(guests []layout.Guest, strays map[uint32]layout.Guest) []layout.Guest {
	for _, g := range strays {
		if at, found := slices.BinarySearchFunc(guests, g, func(a, b layout.Guest) int { return cmp.Compare(a.VMID, b.VMID) }); !found {
			guests = slices.Insert(slices.Clip(guests), at, g)
		}
	}
	return guests
}

// completeSample adds what the file of a new guest says: clients look for it by its name as soon as
// its task has ended. It has no sample yet, or one of the empty file that has reserved its VMID.
func (d domain) completeSample(g layout.Guest, s sample.Guest) sample.Guest {
	if s.VMID != 0 && (s.Up() || s.Name != guestview.DefaultTitle(g.Kind, g.VMID)) {
		return s
	}
	file, err := view.ParsedFile(view.Of(d.Tree), g.Path(), func(text string) sample.Guest { return configured(g, text) })
	if err != nil { // it has moved or gone
		return s
	}
	s.Name, s.Template = cmp.Or(file.Name, s.Name), file.Template
	s.Memory, s.CPUs, s.Disk = file.Memory, cmp.Or(file.CPUs, s.CPUs), file.Disk
	return s
}

// configured is what a guest's configuration tells of its first sample.
func configured(g layout.Guest, text string) sample.Guest {
	c, _ := guest.Parse(g.Kind, g.VMID, text) // what can be read counts
	v := guestview.Guest{Config: c}
	s := sample.Guest{Name: cmp.Or(c.Main.Get("name"), c.Main.Get("hostname")), Template: schema.IsTrue(c.Main.Get("template"), false),
		Memory: sample.Count(int64(v.Memory()) << 20), Disk: sample.Count(v.BootDisk())}
	if v.CPUs() > 0 { // else all of its node's
		s.CPUs = sample.Count(v.CPUs())
	}
	return s
}

func (f facts) row(record method.Record) (r *row, err error) {
	r = &row{facts: f, path: fmt.Sprint("/vms/", f.guest.VMID)}
	record["node"], record["template"] = f.guest.Node, method.Flag(f.sample.Template)
	if f.runsAstray {
		record["status"] = "running"
	}
	if f.sample.VMID != 0 {
		record["maxmem"], record["maxcpu"], record["maxdisk"] = f.sample.Memory, f.sample.CPUs, f.sample.Disk
	}
	record.Put("name", f.sample.Name)
	record.Put("lock", f.labels.Lock)
	record.Put("tags", f.labels.Tags)
	record.Put("uid", f.labels.UID)
	if f.labels.Registered != 0 {
		record["rtime"] = f.labels.Registered
	}
	record.Put("hastate", f.hastate)
	if r.plain, err = method.AppendJSON(nil, record); err != nil || f.pool == "" {
		return r, err
	}
	record["pool"] = f.pool
	r.pooled, err = method.AppendJSON(nil, record)
	return r, err
}

// visible appends the guests that a caller may see.
func (s *survey) visible(all method.Encoded, c *method.Call) method.Encoded {
	all = slices.Grow(all, len(s.guests))
	audit := []string{"VM.Audit"}
	for _, r := range s.guests {
		switch {
		case !c.Can(r.path, audit...):
		case r.pool != "" && c.Can("/pool/"+r.pool, "Pool.Audit"):
			all = append(all, r.pooled)
		default:
			all = append(all, r.plain)
		}
	}
	return all
}
