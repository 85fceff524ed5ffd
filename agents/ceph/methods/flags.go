package methods

import (
	"context"
	"slices"
	"strings"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
)

var flagTexts = map[string]string{
	"noautoscale":  "Suspend the autoscaling of placement groups in all pools.",
	"nobackfill":   "Suspend the backfilling of placement groups.",
	"nodeep-scrub": "Suspend deep scrubbing.",
	"nodown":       "Ignore reports of failed OSDs, so that they are not marked down.",
	"noin":         "Do not mark OSDs in when they start.",
	"noout":        "Do not mark OSDs out when they stay down.",
	"norebalance":  "Suspend the rebalancing of placement groups.",
	"norecover":    "Suspend the recovery of placement groups.",
	"noscrub":      "Suspend scrubbing.",
	"notieragent":  "Suspend cache tiering.",
	"noup":         "Do not mark OSDs up when they start.",
	"pause":        "Pause all reads and writes.",
}

func (d domain) flagRows() []method.Method {
	const at = " /cluster/ceph/flags"
	keys := schema.Keys{}
	for name, text := range flagTexts {
		keys[name] = schema.Bool().Help(text)
	}
	return []method.Method{
		{At: "GET" + at, Text: "List the cluster-wide OSD flags.", Needs: mayAudit, Below: "name", Do: d.listFlags},
		{At: "PUT" + at, Text: "Set or unset several OSD flags.", Needs: mayModify, Keys: keys, Do: func(ctx context.Context, c *method.Call) (any, error) {
			if err := d.setFlags(ctx, pick(c, cephcluster.Flags...)); err != nil {
				return nil, err
			}
			return d.startFollowing(ctx, c, "cephsetflags", "", edit{}) // clients expect a task
		}},
		{At: "GET" + at + "/{flag}", Text: "Show whether an OSD flag is set.", Needs: mayAudit, Do: func(ctx context.Context, c *method.Call) (any, error) {
			osds, err := d.osdMap(ctx)
			return method.Flag(osds.HasFlag(c.Values["flag"])), err
		}},
		{At: "PUT" + at + "/{flag}", Text: "Set or unset an OSD flag.", Needs: mayModify, Keys: schema.Keys{"value": schema.Bool().Must().Help("Whether the flag is set.")},
			Do: method.Silent(func(ctx context.Context, c *method.Call) error {
				return d.setFlags(ctx, map[string]string{c.Values["flag"]: c.Values["value"]})
			})},
	}
}

func (d domain) osdMap(ctx context.Context) (m state.OSDMap, err error) {
	err = d.ask(ctx, query{"osd dump", nil, &m})
	return m, err
}

func (d domain) listFlags(ctx context.Context, _ *method.Call) (any, error) {
	osds, err := d.osdMap(ctx)
	var all []method.Record
	for _, name := range cephcluster.Flags {
		all = append(all, method.Record{"name": name, "description": flagTexts[name], "value": method.Flag(osds.HasFlag(name))})
	}
	return all, err
}

// setFlags tells Ceph, as 'ceph osd set' does. It adds no flag to the file, where the agent would enforce it
// against 'ceph osd unset'. A flag that is unset leaves the file, because the agent would set it again.
func (d domain) setFlags(ctx context.Context, values map[string]string) error {
	if _, err := d.osdMap(ctx); err != nil {
		return err
	}
	isUnset := func(name string) bool { return !schema.IsTrue(values[name], true) }
	config, err := d.readConfig()
	if err == nil && config.Cluster != nil && slices.ContainsFunc(config.Cluster.Flags, isUnset) {
		_, err = d.save(ctx, func(config *cephcluster.Config) ([]change, error) {
			if config.Cluster == nil {
				return nil, nil
			}
			flags := slices.DeleteFunc(config.Cluster.Flags, isUnset)
			return []change{{Type: cephcluster.TypeCluster, Name: cephcluster.ClusterName, Set: map[string]string{"flags": strings.Join(flags, ",")}}}, nil
		})
	}
	for name, value := range values {
		prefix := "osd unset"
		if schema.IsTrue(value, false) {
			prefix = "osd set"
		}
		if err == nil {
			err = d.command(ctx, prefix, client.Args{"key": name})
		}
	}
	return err
}
