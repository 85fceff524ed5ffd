package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/schema"
)

// units are those of systemd by the names that Proxmox VE knows. What several daemons do
// there, the agents do in one.
var units = map[string]string{
	"chrony": "chrony.service", "corosync": "", "cron": "cron.service", "ksmtuned": "ksmtuned.service", "lxcfs": "lxcfs.service",
	"postfix": "postfix@-.service", "proxmox-firewall": "", "pve-cluster": "pve-cluster.service", "pve-firewall": agents, "pve-ha-crm": agents,
	"pve-ha-lrm": agents, "pve-lxc-syscalld": "", "pvedaemon": agents, "pvefw-logger": agents, "pveproxy": agents, "pvescheduler": agents,
	"pvestatd": agents, "qmeventd": agents, "spiceproxy": agents, "sshd": "ssh.service", "syslog": "rsyslog.service",
	"systemd-journald": "systemd-journald.service", "systemd-timesyncd": "systemd-timesyncd.service",
}

const agents = "pveagent.service"

// verbs are what can be done to a service, and the tasks that do it.
var verbs = map[string]string{"start": "srvstart", "stop": "srvstop", "restart": "srvrestart", "reload": "srvreload"}

func service() *schema.Property {
	return schema.Choice(slices.Sorted(names(units))...).Must().Says("Name of the service.")
}

func names(of map[string]string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for name := range of {
			if !yield(name) {
				return
			}
		}
	}
}

// services are the methods about what systemd runs.
func (d domain) services() []method.Method {
	audit := method.On("/nodes/{node}", "Sys.Audit")
	all := []method.Method{
		{At: "GET /nodes/{node}/services", Text: "List the services of a node.", OnNode: true, Do: d.listServices, Needs: audit, Below: "service", Columns: "service name state active-state unit-state desc"},
		{At: "GET /nodes/{node}/services/{service}", Text: "List what there is to ask about a service.", Needs: audit, Below: "subdir"},
		{At: "GET /nodes/{node}/services/{service}/state", Text: "Show whether a service runs.", OnNode: true, Needs: audit, Do: d.oneService},
	}
	for _, verb := range slices.Sorted(names(verbs)) {
		all = append(all, method.Method{At: "POST /nodes/{node}/services/{service}/" + verb, Text: strings.ToUpper(verb[:1]) + verb[1:] + " a service.", OnNode: true,
			Needs: method.On("/nodes/{node}", "Sys.Modify"), Do: func(ctx context.Context, c *method.Call) (any, error) {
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

// running is there where systemd runs the machine.
const running = "/run/systemd/system"

var errNoSystemd = errors.New("services and mounts are systemd's, which does not run this machine")

// booted refuses what systemd has to do where it does not run.
func (d domain) booted() error {
	if _, err := os.Stat(cmp.Or(d.Booted, running)); errors.Is(err, fs.ErrNotExist) {
		return errNoSystemd
	}
	return nil
}

// systemctl passes one order on.
func (d domain) systemctl(ctx context.Context, arguments ...string) (string, error) {
	if err := d.booted(); err != nil {
		return "", err
	}
	out, err := d.Run.Run(ctx, host.Command{Argv: append([]string{"systemctl"}, arguments...)})
	return string(out), err
}

// states asks for the state of services.
func (d domain) states(ctx context.Context, services ...string) ([]method.Record, error) {
	arguments := []string{"show", "--property=Id,Names,Description,ActiveState,SubState,UnitFileState,LoadState"}
	for _, name := range services {
		arguments = append(arguments, cmp.Or(units[name], name+".service"))
	}
	text, err := d.systemctl(ctx, arguments...)
	if err != nil && !errors.Is(err, errNoSystemd) {
		return nil, err
	}
	blocks := strings.Split(strings.TrimSpace(text), "\n\n") // in the order of the question
	all := []method.Record{}
	for i, name := range services {
		r := method.Record{"service": name, "name": name, "desc": name, "state": "unknown", "active-state": "unknown", "unit-state": "not-found"}
		all = append(all, r)
		if i >= len(blocks) {
			continue
		}
		for line := range strings.SplitSeq(blocks[i], "\n") {
			key, value, _ := strings.Cut(line, "=")
			switch key {
			case "Description":
				r.Put("desc", value)
			case "ActiveState":
				r.Put("active-state", value)
			case "SubState":
				r.Put("state", value)
			case "UnitFileState":
				r.Put("unit-state", value)
			}
		}
	}
	return all, nil
}

func (d domain) listServices(ctx context.Context, _ *method.Call) (any, error) {
	return d.states(ctx, slices.Sorted(names(units))...)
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
		switch {
		case unit == "":
			return fmt.Errorf("there is no service '%s' here", r.ID)
		case unit == agents && verb == "stop":
			return errors.New("the agents would end themselves: use 'systemctl stop pveagent' on the node")
		case unit == agents && verb != "start": // this task is one of theirs
			log.Printf("%s follows this task", verb)
			_, err := d.systemctl(ctx, "--no-block", verb, unit)
			return err
		}
		log.Printf("%s %s", verb, unit)
		_, err := d.systemctl(ctx, verb, unit)
		return err
	}
}
