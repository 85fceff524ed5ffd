package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// servers are who gets what is measured.
func (d domain) servers() []method.Method {
	k := collection.Collection{Tree: d.Tree, File: "status.cfg", Of: definitions.MetricServers, ID: "id", Noun: "metric server"}
	const at = " /cluster/metrics/server"
	audit, modify := method.On("/", "Sys.Audit"), method.On("/", "Sys.Modify")
	add := k.Keys(false)
	add["type"].Format.Name = "pve-configid"
	return method.Table(schema.Keys{"id": name()}, []method.Method{
		{At: "GET /cluster/metrics", Text: "List the API paths for metrics.", Below: "name"},
		{At: "GET /cluster/metrics/export", Text: "Export the latest metrics of the cluster, one value per entry.", Do: d.export, Needs: audit, Keys: schema.Keys{
			"history":    schema.Bool().Else(0).Help("Also return the values of the last 30 minutes."),
			"local-only": schema.Bool().Else(0).Help("Return only the metrics of this node."),
			"node-list":  schema.Text().Help("Return only the metrics of these nodes."),
			"start-time": schema.Integer().Else(0).Help("Return only values newer than this time, in seconds since the Unix epoch."),
		}},
		{At: "GET" + at, Text: "List the external metric servers.", Do: method.Completed(k.List(nil), func(r method.Record) { r.Preset("disable", 0) }), Needs: audit, Below: "id", Columns: "id type server port disable"},
		{At: "GET" + at + "/{id}", Text: "Show a metric server.", Do: k.Show, Needs: audit},
		{At: "POST" + at + "/{id}", Text: "Add a metric server.", Do: method.Silent(d.hideToken(k.Add)), Needs: modify, Keys: add},
		{At: "PUT" + at + "/{id}", Text: "Change a metric server.", Do: method.Silent(d.hideToken(k.Set)), Needs: modify, Keys: k.Keys(true)},
		{At: "DELETE" + at + "/{id}", Text: "Remove a metric server.", Do: method.Silent(d.dropToken(k.Remove)), Needs: modify},
	}...)
}

func (d domain) tokenFile(c *method.Call) string {
	return filepath.Join("priv/metricserver", c.Values["id"]+".pw")
}

// dropToken removes the token for a server, which the next one of its name must not be sent.
func (d domain) dropToken(do func(context.Context, *method.Call) error) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		if err := do(ctx, c); err != nil {
			return err
		}
		if err := d.Tree.Remove(d.tokenFile(c)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
}

// hideToken keeps the token for a server where root alone can read it.
func (d domain) hideToken(do func(context.Context, *method.Call) error) func(context.Context, *method.Call) error {
	return func(ctx context.Context, c *method.Call) error {
		token, given := c.Values["token"]
		delete(c.Values, "token")
		if !given && slices.Contains(schema.SplitList(c.Values["delete"]), "token") {
			return d.dropToken(do)(ctx, c)
		}
		if err := do(ctx, c); err != nil || !given {
			return err
		}
		name := d.tokenFile(c)
		if err := d.Tree.MkdirAll(filepath.Dir(name)); err != nil {
			return err
		}
		return d.Tree.Save(name, []byte(token+"\n"))
	}
}

// export tells the figures that all nodes have measured last.
func (d domain) export(_ context.Context, c *method.Call) (any, error) {
	samples, err := sample.Read(d.Tree)
	if err != nil {
		return nil, err
	}
	since := int64(0)
	if _, err := fmt.Sscan(c.Values["start-time"], &since); err != nil {
		since = 0 // not given
	}
	only := schema.SplitList(c.Values["node-list"])
	if c.Bool("local-only") {
		only = []string{d.Node}
	}
	guests, err := guestkit.All(d.Tree)
	if err != nil {
		return nil, err
	}
	kinds := map[uint32]layout.Guest{}
	for _, g := range guests {
		kinds[g.VMID] = g
	}
	var rounds []sample.Samples
	if c.Bool("history") {
		if rounds, err = d.Recent.After(since); err != nil {
			return nil, err
		}
	}
	all, last := []point{}, map[[2]string]int64{} // a sample stays for several rounds if it is not renewed
	for _, round := range append(rounds, samples) {
		for _, f := range round.Figures(kinds) {
			series := [2]string{f.ID, f.Name}
			if f.Time <= max(since, last[series]) || len(only) > 0 && !slices.Contains(only, f.Tags["node"]) {
				continue
			}
			kind := "gauge"
			if f.Count {
				kind = "derive"
			}
			all, last[series] = append(all, point{f.ID, f.Name, f.Time, kind, f.Value}), f.Time
		}
	}
	return method.Record{"data": all}, nil
}

// A point is a figure as it is exported.
type point struct {
	ID     string       `json:"id"`
	Metric string       `json:"metric"`
	Time   int64        `json:"timestamp"`
	Type   string       `json:"type"`
	Value  sample.Value `json:"value"`
}
