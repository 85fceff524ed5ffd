// Package methods defines the API methods for the Ceph cluster on the nodes.
//
// A method that changes something edits ceph/cluster.cfg, and its task follows the status of the
// edited sections. A method that reads asks Ceph's monitors.
package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"slices"
	"sync"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Options say where the methods work.
type Options struct {
	Tree    pvefs.Tree
	Node    string
	Logs    string // of tasks
	Ceph    client.Commander
	Machine *daemon.Machine

	// Use calls a method of another domain.
	Use func(ctx context.Context, verb, path string, c *method.Call) (any, error)
}

type domain struct{ Options }

const onNode = " /nodes/{node}/ceph"

var (
	mayRead   = method.OneOn("/", "Sys.Audit", "Datastore.Audit")
	mayAudit  = method.On("/", "Sys.Audit")
	mayModify = method.On("/", "Sys.Modify")
)

// Table returns all methods.
func Table(o Options) []method.Method {
	d := domain{o}
	names := schema.Keys{
		"osdid": schema.Integer().Must().Help("The number of the OSD."),
		"flag":  schema.Choice(cephcluster.Flags...).Must().Help("The name of the flag."),
	}
	return method.Table(names, slices.Concat(d.clusterRows(), d.configRows(), d.flagRows(), d.muteRows(), d.daemonRows(), d.serviceRows(), d.osdRows(), d.poolRows(), d.fsRows(), d.nodeRows(), d.installRows())...)
}

// Tasks returns the handlers of the installation, and of the tasks that follow an edit.
func Tasks(o Options) map[string]task.Handler {
	all := map[string]task.Handler{installTask: domain{o}.install}
	for name := range tasks.CephEdits() {
		all[name] = domain{o}.follow
	}
	return all
}

// requireInstalled refuses a node without Ceph. Clients look for the words "not installed".
func (d domain) requireInstalled(kind string) error {
	if _, err := exec.LookPath("ceph-" + kind); err != nil {
		return fmt.Errorf("binary not installed: /usr/bin/ceph-%s; run 'pveceph install' on node %s", kind, d.Node)
	}
	return nil
}

// readConf returns ceph.conf. Clients look for the words "not initialized".
func (d domain) readConf() (string, error) {
	content, err := d.Tree.ReadFile(cephconf.Path)
	if !errors.Is(err, fs.ErrNotExist) {
		return string(content), err
	}
	if err := d.requireInstalled(cephcluster.Mon); err != nil {
		return "", err
	}
	return "", fmt.Errorf("pveceph configuration not initialized - missing '%s'", d.Tree.Path(cephconf.Path))
}

// requireMonitors refuses a cluster that has no monitor to ask.
func (d domain) requireMonitors() error {
	conf, err := d.readConf()
	if err == nil && cephconf.Parse(conf).MonHost() == "" {
		return errors.New("the Ceph cluster has no monitor yet; run 'pveceph mon create'")
	}
	return err
}

// readConfig returns ceph/cluster.cfg, which is empty if the file is missing.
func (d domain) readConfig() (*cephcluster.Config, error) {
	content, err := d.view().Text(cephcluster.File)
	return cephcluster.Parse(content), err
}

// readTimeout limits a question that a client waits for.
const readTimeout = 5 * time.Second

// A query is a command that reads, and the variable for its answer.
type query struct {
	prefix string
	args   client.Args
	into   any
}

// ask runs queries concurrently.
func (d domain) ask(ctx context.Context, queries ...query) error {
	if err := d.requireMonitors(); err != nil {
		return err
	}
	errs := make([]error, len(queries))
	var asking sync.WaitGroup
	for i, q := range queries {
		asking.Go(func() {
			output, err := d.Ceph.Run(ctx, client.Command{Prefix: q.prefix, Args: q.args, Timeout: readTimeout})
			if errs[i] = err; err == nil && client.Unmarshal(output, q.into) != nil {
				errs[i] = fmt.Errorf("ceph %s: unexpected output: %.200q", q.prefix, output)
			}
		})
	}
	asking.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

// askManager runs queries for figures that an answer can do without. They would hang without an
// active manager, and leave their variables unchanged if they fail.
func (d domain) askManager(ctx context.Context, queries ...query) {
	var manager struct{ Available bool }
	if d.ask(ctx, query{"mgr stat", nil, &manager}) == nil && manager.Available {
		_ = d.ask(ctx, queries...)
	}
}

// command runs a command that changes something.
func (d domain) command(ctx context.Context, prefix string, args client.Args) error {
	if err := d.requireMonitors(); err != nil {
		return err
	}
	_, err := d.Ceph.Run(ctx, client.Command{Prefix: prefix, Args: args, Timeout: 25 * time.Second})
	return err
}

// startTask answers with the UPID of a task of this node, or follows it for a command line tool.
func (d domain) startTask(ctx context.Context, c *method.Call, kind, id string, params map[string]string) (any, error) {
	r := task.Request{Type: kind, ID: id, User: c.Caller.String(), Params: params}
	return task.Asking{Tree: d.Tree, Node: d.Node, LogDir: d.Logs, Line: c.Line}.Answer(ctx, r)
}

// pick returns those of some parameters that a call has.
func pick(c *method.Call, names ...string) map[string]string {
	values := map[string]string{}
	for _, name := range names {
		if c.Has(name) {
			values[name] = c.Values[name]
		}
	}
	return values
}

// copyFields copies those of some fields that a record has.
func copyFields(to, from method.Record, names ...string) {
	for _, name := range names {
		if value, ok := from[name]; ok {
			to[name] = value
		}
	}
}

func textOf(r method.Record, name string) string {
	text, _ := r[name].(string)
	return text
}

func (d domain) view() *view.View { return view.Of(d.Tree) }
