package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/ha"
	"etcpve/agents/ha/files"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format"
	"etcpve/cfs/format/resources/rules"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// sections lists the sections of a file, or tells of the one that a parameter names.
func (d domain) sections(name, parameter string) func(context.Context, *method.Call) (any, error) {
	definition, _ := format.Sectioned(name)
	return func(_ context.Context, c *method.Call) (any, error) {
		text, err := d.Read(name)
		if err != nil {
			return nil, err
		}
		all := []method.Record{}
		for _, s := range section.ParseDocument(text, "").Sections {
			r := method.Record{"type": s.Type, "digest": layout.Digest(text)}
			id := s.ID
			if name == files.Resources {
				id = s.Type + ":" + s.ID
				r["sid"] = id
			} else {
				r["group"] = id
			}
			for _, e := range s.Entries {
				rule, _ := definition.Property(s.Type, e.Key)
				r[e.Key] = method.Typed(rule, e.Value)
			}
			if asked := c.Values[parameter]; parameter != "" && (asked == id || asked == s.ID) {
				return r, nil
			}
			if kind := c.Values["type"]; kind == "" || kind == s.Type {
				all = append(all, r)
			}
		}
		if parameter != "" {
			return nil, fmt.Errorf("no such %s '%s'", map[string]string{"sid": "resource", "group": "ha group"}[parameter], c.Values[parameter])
		}
		return all, nil
	}
}

// current tells how quorum, master, LRMs and services are.
func (d domain) current(_ context.Context, c *method.Call) (any, error) {
	members, err := d.Members()
	if err != nil {
		return nil, err
	}
	status, err := d.Status()
	if err != nil {
		return nil, err
	}
	quorum := "OK"
	if !members.Quorate {
		quorum = fmt.Sprintf("No quorum on node '%s'!", d.node)
	}
	all := []method.Record{{"id": "quorum", "type": "quorum", "node": d.node, "status": quorum, "quorate": method.Flag(members.Quorate)}}
	all = append(all, d.masterRecords(status, members.IsOffline(status.Master))...)
	queued, err := d.Queued()
	if err != nil {
		return nil, err
	}
	lrms := map[string]ha.LRMStatus{}
	for _, node := range slices.Sorted(maps.Keys(status.Nodes)) {
		if status.Nodes[node] == ha.Gone {
			continue
		}
		r := method.Record{"id": "lrm:" + node, "type": "lrm", "node": node, "status": node + " (unable to read lrm status)"}
		r["maintenance-requested"] = method.Flag(bool(status.Requests[node].Maintenance))
		r["maintenance-request-queued"] = method.Flag(slices.Contains(queued, "enable-node-maintenance "+node) || slices.Contains(queued, "disable-node-maintenance "+node))
		if lrm, err := d.LRM(node); err == nil && lrm.Timestamp != 0 {
			lrms[node] = lrm
			activity := ha.DescribeAge(status.DescribeLRM(node, lrm), lrm.Timestamp, host.Now(), members.IsOffline(node))
			r["timestamp"], r["status"] = lrm.Timestamp, fmt.Sprintf("%s (%s)", node, activity)
		}
		all = append(all, r)
	}
	services, err := d.configured(c)
	if err != nil {
		return nil, err
	}
	return append(all, serviceRecords(status, services, lrms)...), nil
}

// masterRecords describe the master, if there has been one, and fencing.
func (d domain) masterRecords(status ha.ManagerStatus, isOffline bool) (all []method.Record) {
	node := cmp.Or(status.Master, d.node)
	lrm, _ := d.LRM(node) // its own record reports a failure
	if status.Master != "" {
		all = append(all, method.Record{"id": "master", "type": "master", "node": node, "timestamp": status.Timestamp,
			"status": fmt.Sprintf("%s (%s)", node, status.DescribeMaster(lrm, host.Now(), isOffline))})
	}
	fencing := method.Record{"id": "fencing", "type": "fencing", "node": node}
	fencing["armed-state"], fencing["status"] = status.DescribeFencing(lrm, host.Now(), isOffline)
	if status.Disarm != nil {
		fencing["resource_mode"] = status.Disarm.Mode
	}
	return append(all, fencing)
}

func serviceRecords(status ha.ManagerStatus, configured map[string]ha.Resource, lrms map[string]ha.LRMStatus) (all []method.Record) {
	sids := append(status.SIDs(), slices.Collect(maps.Keys(configured))...)
	slices.Sort(sids)
	for _, sid := range slices.Compact(sids) {
		r := method.Record{"id": "service:" + sid, "type": "service", "sid": sid}
		node, state := status.DescribeService(sid, configured[sid], lrms)
		if s := status.Services[sid]; s != nil {
			r["crm_state"] = string(s.State)
		}
		r["node"], r["state"], r["status"] = node, state, fmt.Sprintf("%s (%s, %s)", sid, node, state)
		if c, found := configured[sid]; found {
			r["request_state"], r["max_restart"], r["max_relocate"], r["failback"] = c.Request, c.MaxRestart, c.MaxRelocate, method.Flag(c.Failback)
			r["auto-rebalance"] = method.Flag(!c.NoRebalance)
			r.Put("group", c.Group)
		}
		all = append(all, r)
	}
	return all
}

// managerStatus is what master and LRMs wrote last.
func (d domain) managerStatus(context.Context, *method.Call) (any, error) {
	status, err := d.Status()
	if err != nil {
		return nil, err
	}
	members, err := d.Members()
	if err != nil {
		return nil, err
	}
	lrms := method.Record{}
	for node := range status.Nodes {
		if lrms[node], err = d.LRM(node); err != nil {
			return nil, err
		}
	}
	return method.Record{"manager_status": status, "lrm_status": lrms, "quorum": method.Record{"node": d.node, "quorate": method.Flag(members.Quorate)}}, nil
}

// configured are the configured resources. Mistakes in them are warnings.
func (d domain) configured(c *method.Call) (map[string]ha.Resource, error) {
	all, err := d.Configured()
	mistakes, ok := errors.AsType[files.Mistakes](err)
	if !ok {
		return all, err
	}
	for _, m := range mistakes {
		c.Warnf("warning: %s", m)
	}
	return all, nil
}

// listRules tells what the rules say and whether they hold, and warns of those that do
// not.
func (d domain) listRules(_ context.Context, c *method.Call) (any, error) {
	text, err := d.Read(files.Rules)
	if err != nil {
		return nil, err
	}
	nodes, err := d.Nodes()
	if err != nil {
		return nil, err
	}
	wrong, digest := faults(text, nodes), layout.Digest(text)
	kind, sid := c.Values["type"], c.Values["resource"]
	all := []method.Record{}
	for i, s := range section.ParseDocument(text, "").Sections {
		r := record(s)
		if kind != "" && s.Type != kind || sid != "" && !slices.Contains(schema.SplitList(fmt.Sprint(r["resources"])), sid) {
			continue
		}
		r["state"], r["digest"], r["order"] = "in use", digest, i+1
		switch reasons := wrong[s.ID]; {
		case r["enabled"] == 0:
			r["state"] = "disabled"
		case reasons != nil:
			r["state"], r["errors"] = "ignored", reasons
			c.Warnf("warning: rule '%s' is ignored: %s", s.ID, strings.Join(reasons, "; "))
		}
		all = append(all, r)
	}
	return all, nil
}

func (d domain) oneRule(ctx context.Context, c *method.Call) (any, error) {
	all, err := d.listRules(ctx, &method.Call{})
	if err != nil {
		return nil, err
	}
	for _, r := range all.([]method.Record) {
		if r["rule"] == c.Values["rule"] {
			return r, nil
		}
	}
	return nil, fmt.Errorf("no such ha rule '%s'", c.Values["rule"])
}

// record is a rule as answers have it.
func record(s section.Section) method.Record {
	r := method.Record{"rule": s.ID, "type": s.Type, "enabled": 1}
	for _, e := range s.Entries {
		if e.Key == "disable" {
			r["enabled"] = 0
		}
		r[e.Key] = e.Value
	}
	return r
}

// faults are the reasons why rules do not hold, by rule.
func faults(text string, nodes []string) map[string][]string {
	all, _ := rules.Parse(text)
	understood := map[string]bool{}
	for _, r := range all {
		understood[r.ID] = true
	}
	wrong := map[string][]string{}
	for _, s := range section.ParseDocument(text, "").Sections {
		if !understood[s.ID] {
			wrong[s.ID] = []string{"the rule cannot be parsed"}
		}
	}
	findings, _ := rules.Check(all, nodes)
	for _, f := range findings {
		if !slices.Contains(wrong[f.Rule], f.Reason) {
			wrong[f.Rule] = append(wrong[f.Rule], f.Reason)
		}
	}
	return wrong
}

// Care says what HA does for a service: whether it looks after it, and what came of that.
func Care(root pvefs.Tree) func(sid string) method.Record {
	tree := files.Tree{Root: root}
	return func(sid string) method.Record {
		r := method.Record{"managed": 0}
		configured, err := tree.Services()
		if err != nil || !configured.Managed(sid) {
			return r
		}
		r["managed"] = 1
		if status, err := tree.Status(); err == nil && status.Services[sid] != nil {
			r["state"] = status.Services[sid].State
		}
		all, _ := tree.Configured() // with mistakes come the resources
		r.Put("group", all[sid].Group)
		return r
	}
}
