package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/node/systemd"
	"etcpve/cfs/format/schema"
)

// units are those of systemd by the names that Proxmox VE knows. Most of its daemons are
// agents here, which restart together.
var units = map[string]string{
	"chrony": "chrony.service", "corosync": "", "cron": "cron.service", "ksmtuned": "ksmtuned.service", "lxcfs": "lxcfs.service",
	"postfix": "postfix.service", "proxmox-firewall": "", "pve-cluster": "pve-cluster.service", "pve-firewall": agents,
	"pve-ha-crm": "pve-ha-crm.service", "pve-ha-lrm": "pve-ha-lrm.service",
	"pve-lxc-syscalld": "", "pve-notify-worker": agents, "pvedaemon": agents, "pvefw-logger": agents, "pveproxy": agents, "pvescheduler": agents,
	"pvestatd": agents, "qmeventd": agents, "spiceproxy": agents, "sshd": "ssh.service", "syslog": "rsyslog.service",
	"systemd-journald": "systemd-journald.service", "systemd-timesyncd": "systemd-timesyncd.service",
}

const agents = "pveagent.service"

// verbs are what can be done to a service, and the tasks that do it.
var verbs = map[string]string{"start": "srvstart", "stop": "srvstop", "restart": "srvrestart", "reload": "srvreload"}

func service() *schema.Property {
	return schema.Choice(slices.Sorted(maps.Keys(units))...).Must().Help("Name of the service.")
}

// services are the methods about what systemd runs.
func (d domain) services() []method.Method {
	audit := method.On("/nodes/{node}", "Sys.Audit")
	all := []method.Method{
		{At: "GET /nodes/{node}/services", Text: "List the services of a node.", OnNode: true, Do: d.listServices, Needs: audit, Below: "service", Columns: "service name state active-state unit-state desc"},
		{At: "GET /nodes/{node}/services/{service}", Text: "List the API paths for a service.", Needs: audit, Below: "subdir"},
		{At: "GET /nodes/{node}/services/{service}/state", Text: "Show the state of a service.", OnNode: true, Needs: audit, Do: d.oneService},
	}
	for _, verb := range slices.Sorted(maps.Keys(verbs)) {
		all = append(all, method.Method{At: "POST /nodes/{node}/services/{service}/" + verb, Text: strings.ToUpper(verb[:1]) + verb[1:] + " a service.", OnNode: true,
			Needs: method.On("/nodes/{node}", "Sys.Modify"), Do: func(ctx context.Context, c *method.Call) (any, error) {
				if err := d.Systemd.Booted(); err != nil {
					return nil, err
				}
				return d.hand(ctx, c, task.Request{Type: verbs[verb], ID: c.Values["service"]})
			}})
	}
	return all
}

// hand has a task of this node begun, or done where somebody waits.
func (d domain) hand(ctx context.Context, c *method.Call, r task.Request) (any, error) {
	r.User = c.Caller.String()
	return task.Asking{Tree: d.Tree, Node: d.Node, LogDir: d.Logs, Line: c.Line}.Answer(ctx, r)
}

// states asks for the state of services. Without systemd, their descriptions say why it is unknown.
func (d domain) states(ctx context.Context, services ...string) ([]method.Record, error) {
	var asked []string
	for _, name := range services {
		asked = append(asked, cmp.Or(units[name], name+".service"))
	}
	states, err := d.Systemd.States(ctx, asked...)
	if err != nil && !errors.Is(err, systemd.ErrNotBooted) {
		return nil, err
	}
	all := []method.Record{}
	for i, name := range services {
		s := states[asked[i]]
		if err != nil {
			s = systemd.State{Description: err.Error(), Active: "unknown", Sub: "unknown"}
		}
		all = append(all, method.Record{"service": name, "name": name, "desc": s.Description, "state": s.Sub, "active-state": s.Active, "unit-state": cmp.Or(s.File, "not-found")})
	}
	return all, nil
}

func (d domain) listServices(ctx context.Context, _ *method.Call) (any, error) {
	return d.states(ctx, slices.Sorted(maps.Keys(units))...)
}

func (d domain) oneService(ctx context.Context, c *method.Call) (any, error) {
	all, err := d.states(ctx, c.Values["service"])
	if err != nil {
		return nil, err
	}
	return all[0], nil
}

// serve is the task that does something to a service.
func (d domain) serve(verb string) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		unit := units[r.ID]
		essential := unit == agents || unit == units["pve-cluster"] // this task ends with either
		switch {
		case unit == "":
			return fmt.Errorf("there is no service '%s' on this node", r.ID)
		case essential && verb == "stop":
			return fmt.Errorf("'%s' is essential for the API: use 'systemctl stop %s' on the node", r.ID, unit)
		}
		log.Printf("%s %s", verb, unit)
		return d.Systemd.Run(ctx, systemd.Job{Verb: verb, Unit: unit, NoBlock: essential})
	}
}
