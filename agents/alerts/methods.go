package alerts

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Table returns the methods for the list of problems, for unsafe defaults and for alerts.cfg. Proxmox VE has none of them.
func Table(tree pvefs.Tree) []method.Method {
	audit, modify := method.On("/", "Sys.Audit"), method.On("/", "Sys.Modify")
	list := func(_ context.Context, c *method.Call) (any, error) { return visibleProblems(tree, c) }
	return method.Table(schema.Keys{"id": schema.Named("pve-configid").Must().Help("The ID of this configuration entry.")}, slices.Concat(
		[]method.Method{
			{At: "GET /etcpve/problems", Tool: "etcpve health", Text: "List the problems of the cluster, the worst first, with what to do about each.", Do: list, Columns: "severity text advice"},
			{At: "GET /etcpve/alerts", Text: "List the API paths for alerts.", Below: "name"},
		},
		inheritedMethods(tree),
		sectionMethods(tree, ruleType, "alert rule", "id condition action severity threshold duration", audit, ruleDefaults()),
		sectionMethods(tree, silenceType, "silence", "id until condition comment", audit, nil),
		sectionMethods(tree, heartbeatType, "heartbeat", "id url interval", modify, nil), // whoever knows its URL can fake it
	)...)
}

// sectionMethods are the methods for one type of section.
func sectionMethods(tree pvefs.Tree, kind, noun, columns string, read []method.Need, builtin []section.Parsed) []method.Method {
	k := collection.Collection{Tree: tree, File: definitions.AlertsFile, Of: definitions.Alerts, Kind: kind, ID: "id", Noun: noun, Absent: http.StatusNotFound, Builtin: builtin}
	at, modify := " /etcpve/alerts/"+kind+"s", method.On("/", "Sys.Modify")
	add := func(ctx context.Context, c *method.Call) error {
		if until, err := schema.ParseLocalTime(c.Values["until"], host.Location()); err == nil && until.Before(time.Now()) {
			return method.BadParameter(map[string]string{"until": "this time has passed; a date without a time means the beginning of that day"})
		}
		return k.Add(ctx, c)
	}
	markBuiltin := func(r method.Record) {
		saved := k
		saved.Builtin = nil
		if _, err := saved.Find(r["id"].(string)); err != nil {
			r["builtin"] = 1
		}
	}
	return []method.Method{
		{At: "GET" + at, Text: "List the " + noun + "s.", Do: method.Completed(k.List(nil), markBuiltin), Needs: read, Below: "id", Columns: columns},
		{At: "POST" + at, Text: "Add one " + noun + ".", Do: method.Silent(add), Needs: modify, Keys: k.Named(k.WithRequired(k.Keys(false)))},
		{At: "GET" + at + "/{id}", Text: "Show one " + noun + ".", Do: k.Show, Needs: read},
		{At: "PUT" + at + "/{id}", Text: "Change one " + noun + ".", Do: method.Silent(k.Set), Needs: modify, Keys: k.Keys(true)},
		{At: "DELETE" + at + "/{id}", Text: "Remove one " + noun + ".", Do: method.Silent(k.Remove), Needs: modify},
	}
}

// currentProblems adds the loss of this node's quorum to the published problems. The agent needs a round
// to notice it, and then waits for the rule's duration, which is meant to delay only the notification.
func currentProblems(tree pvefs.Tree) ([]problem.Problem, error) {
	problems, err := problem.Read(tree)
	if err != nil {
		return nil, err
	}
	v := view.Of(tree)
	m, err := v.Members()
	isListed := slices.ContainsFunc(problems, func(p problem.Problem) bool { return p.Condition == problem.QuorumLost })
	if err != nil || !m.Cluster || m.Quorate || m.DiskFull || isListed {
		return problems, err
	}
	lost := problem.Problem{Condition: problem.QuorumLost, Text: "There is no quorum on " + m.Self}
	own, _ := problem.ReadNode(tree, m.Self)
	if e := own.Entries[lost.ID()]; e.State == problem.Waiting {
		lost = e.Problem // which knows whether a shutdown explains it
	}
	config, err := readRules(v, nil)
	rule := config.RuleFor(lost)
	if err != nil || rule.Action == problem.Ignore {
		return problems, err
	}
	lost.Severity, lost.Silenced = rule.Severity, cmp.Or(lost.Silenced, config.SilenceFor(lost, time.Now()))
	return slices.SortedFunc(slices.Values(append(problems, lost)), problem.Compare), nil
}

func visibleProblems(tree pvefs.Tree, c *method.Call) ([]method.Record, error) {
	problems, err := currentProblems(tree)
	all := []method.Record{}
	for _, p := range problems {
		if !maySee(c, p) {
			continue
		}
		r := method.Record{"id": p.ID(), "condition": p.Condition, "severity": p.Severity, "text": p.Text, "advice": p.Advice()}
		r.Put("node", p.Node)
		r.Put("storage", p.Storage)
		r.Put("object", p.Object)
		r.Put("silenced", p.Silenced)
		if p.VMID != 0 {
			r["vmid"] = int64(p.VMID)
		}
		if p.Since != 0 {
			r["since"] = p.Since
		}
		all = append(all, r)
	}
	return all, err
}

// maySee asks for the privilege to audit the most specific object of a problem.
func maySee(c *method.Call, p problem.Problem) bool {
	switch {
	case p.VMID != 0:
		return c.Can(fmt.Sprint("/vms/", p.VMID), "VM.Audit")
	case p.Storage != "":
		return c.Can("/storage/"+p.Storage, "Datastore.Audit", "Datastore.AllocateSpace")
	case p.Node != "":
		return c.Can("/nodes/"+p.Node, "Sys.Audit")
	}
	return c.Can("/", "Sys.Audit")
}

// Gauges calls add for each value that Prometheus gets. Labels alternate between name and value.
func Gauges(tree pvefs.Tree, add func(name, help string, value float64, labels ...string)) error {
	problems, err := currentProblems(tree)
	if err != nil {
		return err
	}
	counts := map[string]float64{}
	for _, p := range problems {
		if p.Silenced == "" {
			counts[p.Severity]++
		}
		add("etcpve_problem", "An entry of the list of problems.", 1,
			"id", p.ID(), "condition", p.Condition, "severity", p.Severity, "node", p.Node, "silenced", fmt.Sprint(method.Flag(p.Silenced != "")))
	}
	for _, severity := range problem.Severities {
		add("etcpve_problems", "Number of problems that are not silenced, by severity.", counts[severity], "severity", severity)
	}
	return nil
}
