package methods

import (
	"context"

	"etcpve/agents/ceph/client"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// durationPart is an amount with one of Ceph's units of time.
const durationPart = `\d+[ \t]*(?:s|sec|seconds?|m|min|minutes?|h|hr|hours?|d|days?|w|wk|weeks?|mo|months?|y|yr|years?)`

func (d domain) muteRows() []method.Method {
	const at = " /cluster/ceph/health-mute"
	return []method.Method{
		{At: "GET" + at, Text: "List the muted health checks.", Needs: mayRead, Do: d.listMutes},
		{At: "PUT" + at + "/{code}", Text: "Mute or unmute a health check. A muted check does not count towards the health of the cluster.",
			Needs: mayModify, Do: method.Silent(d.mute), Keys: schema.Keys{
				"code":   schema.Matching(`[A-Z][A-Z0-9_]+`).Long(64).Must().Help("The name of the health check, such as OSDMAP_FLAGS."),
				"value":  schema.Bool().Must().Help("Whether the health check is muted."),
				"sticky": schema.Bool().Else(0).Help("Keep the check muted even if it gets worse, or clears and returns."),
				"ttl": schema.Matching(durationPart + `(?:[ \t]*` + durationPart + `)*`).Expect("a duration such as 2h or 1d12h").
					Help("How long the check is muted, such as 2h or 1d12h. By default there is no limit."),
			}},
	}
}

func (d domain) listMutes(ctx context.Context, _ *method.Call) (any, error) {
	var health struct {
		Mutes []struct {
			Code, Summary, TTL string
			Sticky             bool
		}
	}
	if err := d.ask(ctx, query{"health", nil, &health}); err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, m := range health.Mutes {
		r := method.Record{"code": m.Code, "sticky": method.Flag(m.Sticky)}
		r.Put("summary", m.Summary)
		r.Put("ttl", m.TTL)
		all = append(all, r)
	}
	return all, nil
}

func (d domain) mute(ctx context.Context, c *method.Call) error {
	args := client.Args{"code": c.Values["code"]}
	if !c.Bool("value") {
		return d.command(ctx, "health unmute", args)
	}
	if c.Has("ttl") {
		args["ttl"] = c.Values["ttl"]
	}
	if c.Bool("sticky") {
		args["sticky"] = true
	}
	return d.command(ctx, "health mute", args)
}
