package methods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/schema"
)

const daemonName = `[a-zA-Z0-9]([a-zA-Z0-9\-]*[a-zA-Z0-9])?`

// A daemonKind is a type of daemon that the key services lists.
type daemonKind struct {
	name, noun string
	parameter  string // that names one
	keys       schema.Keys
	// states returns what Ceph knows of the daemons, by name.
	states func(domain, context.Context) (map[string]method.Record, error)
}

var daemonKinds = []daemonKind{
	{cephcluster.Mon, "monitor", "monid", schema.Keys{
		"mon-address": schema.Named("ip-list").Help("The IP addresses of the monitor. It is required if the node has several in the public network."),
	}, domain.monitorStates},
	{cephcluster.Mgr, "manager", "id", nil, domain.managerStates},
	{cephcluster.MDS, "metadata server", "name", schema.Keys{
		"hotstandby": schema.Bool().Else(0).Help("Let standby servers follow the journals of the existing file systems, for a faster failover."),
	}, domain.metadataServerStates},
}

func (d domain) daemonRows() (rows []method.Method) {
	for _, k := range daemonKinds {
		at, tool := onNode+"/"+k.name, "pveceph "+k.name
		one := at + "/{" + k.parameter + "}"
		with := func(do func(context.Context, *method.Call, daemonKind) (any, error)) func(context.Context, *method.Call) (any, error) {
			return func(ctx context.Context, c *method.Call) (any, error) { return do(ctx, c, k) }
		}
		rows = append(rows, []method.Method{
			{At: "GET" + at, Text: "List Ceph's " + k.noun + "s on all nodes.", OnNode: true, Needs: mayRead, Below: "name", Do: with(d.listDaemons)},
			{At: "POST" + one, Tool: tool + " create", Text: "Create a " + k.noun + " on the node.", OnNode: true, Needs: mayModify, Do: with(d.createDaemon), Keys: k.keys.With(schema.Keys{
				k.parameter: schema.Matching(daemonName).Long(200).Else("nodename").Help("The name of the daemon; by default, that of the node."),
			})},
			{At: "DELETE" + one, Tool: tool + " destroy <" + k.parameter + ">", Text: "Remove a " + k.noun + " of any node, also of one that is down.", OnNode: true, Needs: mayModify, Do: with(d.destroyDaemon),
				Keys: schema.Keys{k.parameter: schema.Matching(daemonName).Must().Help("The name of the daemon.")}},
		}...)
	}
	return rows
}

func (d domain) monitorStates(ctx context.Context) (map[string]method.Record, error) {
	var status struct {
		Quorum []string `json:"quorum_names"`
		MonMap struct {
			Mons []struct {
				Name, Addr string
				Rank       int
			}
		}
	}
	err := d.ask(ctx, query{"quorum_status", nil, &status})
	all := map[string]method.Record{}
	for _, m := range status.MonMap.Mons {
		all[m.Name] = method.Record{"addr": m.Addr, "rank": m.Rank, "quorum": 0, "state": "stopped"}
		if slices.Contains(status.Quorum, m.Name) {
			all[m.Name]["quorum"], all[m.Name]["state"] = 1, "running"
		}
	}
	return all, err
}

func (d domain) managerStates(ctx context.Context) (map[string]method.Record, error) {
	var managers state.MgrMap
	err := d.ask(ctx, query{"mgr dump", nil, &managers})
	all := map[string]method.Record{}
	for _, standby := range managers.Standbys {
		all[standby.Name] = method.Record{"state": "standby"}
	}
	if managers.Active != "" {
		all[managers.Active] = method.Record{"state": "active"}
	}
	return all, err
}

func (d domain) metadataServerStates(ctx context.Context) (map[string]method.Record, error) {
	type server struct {
		Name, State, Addr string
		Rank              int
	}
	var dump struct {
		Standbys    []server
		FileSystems []struct {
			MDSMap struct {
				Name string `json:"fs_name"`
				Info map[string]server
			}
		}
	}
	err := d.ask(ctx, query{"fs dump", nil, &dump})
	all := map[string]method.Record{}
	add := func(s server, fs string) {
		all[s.Name] = method.Record{"state": s.State, "addr": s.Addr, "rank": s.Rank, "standby_replay": method.Flag(s.State == "up:standby-replay")}
		all[s.Name].Put("fs_name", fs)
	}
	for _, s := range dump.Standbys {
		add(s, "")
	}
	for _, fs := range dump.FileSystems {
		for _, s := range fs.MDSMap.Info {
			add(s, fs.MDSMap.Name)
		}
	}
	return all, err
}

// listDaemons merges the file with what Ceph knows, so that dead daemons show. If Ceph does not answer, their state is unknown.
func (d domain) listDaemons(ctx context.Context, c *method.Call, k daemonKind) (any, error) {
	_, e1 := d.readConf()
	config, e2 := d.readConfig()
	if err := cmp.Or(e1, e2); err != nil {
		return nil, err
	}
	var metadata []method.Record
	daemons, err := k.states(d, ctx)
	if err == nil {
		err = d.ask(ctx, query{k.name + " metadata", nil, &metadata})
	}
	absent := "stopped"
	if err != nil {
		absent = "unknown"
		c.Warnf("%v", err)
	}
	for _, node := range config.Nodes {
		for _, s := range node.Services {
			if s.Type != k.name {
				continue
			}
			_, running := daemons[s.ID]
			if !running {
				daemons[s.ID] = method.Record{"state": absent}
			}
			daemons[s.ID]["host"], daemons[s.ID]["service"] = node.Name, 1
			if _, err := os.Stat(d.Machine.Dir(s)); node.Name == d.Node || running {
				daemons[s.ID]["direxists"] = method.Flag(err == nil || node.Name != d.Node)
			}
		}
	}
	for _, m := range metadata {
		if r := daemons[textOf(m, "name")]; r != nil && hostOf(m) != "" {
			r.Preset("host", hostOf(m))
			r.Preset("addr", textOf(m, "addr"))
			copyFields(r, m, "ceph_version", "ceph_version_short")
		}
	}
	all := []method.Record{}
	for _, name := range slices.Sorted(maps.Keys(daemons)) {
		daemons[name]["name"] = name
		all = append(all, daemons[name])
	}
	return all, nil
}

// nodeWith returns the section that lists a daemon.
func nodeWith(config *cephcluster.Config, daemon cephcluster.Daemon) (cephcluster.Node, bool) {
	for _, node := range config.Nodes {
		if slices.Contains(node.Services, daemon) {
			return node, true
		}
	}
	return cephcluster.Node{}, false
}

func countDaemons(config *cephcluster.Config, kind string) (n int) {
	for _, node := range config.Nodes {
		for _, s := range node.Services {
			if s.Type == kind {
				n++
			}
		}
	}
	return n
}

func setServices(node string, services []cephcluster.Daemon) change {
	return change{Type: cephcluster.TypeNode, Name: node, Set: map[string]string{"services": cephcluster.FormatServices(node, services)}}
}

func (d domain) createDaemon(ctx context.Context, c *method.Call, k daemonKind) (any, error) {
	if err := d.requireInstalled(k.name); err != nil {
		return nil, err
	}
	if c.Bool("hotstandby") {
		if err := d.allowStandbyReplay(ctx); err != nil {
			return nil, err
		}
	}
	daemon := cephcluster.Daemon{Type: k.name, ID: cmp.Or(c.Values[k.parameter], d.Node)}
	return d.saveAndFollow(ctx, c, "cephcreate"+k.name, daemon.String(), edit{}, func(config *cephcluster.Config) ([]change, error) {
		if _, exists := nodeWith(config, daemon); exists {
			return nil, fmt.Errorf("%s '%s' already exists", k.noun, daemon.ID)
		}
		node, _ := config.Node(d.Node)
		services := append(node.Services, daemon)
		if k.name == cephcluster.Mon && countDaemons(config, cephcluster.Mon)+countDaemons(config, cephcluster.Mgr) == 0 {
			services = append(services, cephcluster.Daemon{Type: cephcluster.Mgr, ID: daemon.ID})
		}
		ch := setServices(d.Node, services)
		maps.Copy(ch.Set, pick(c, "mon-address"))
		return []change{ch}, nil
	})
}

func (d domain) allowStandbyReplay(ctx context.Context) error {
	var servers state.FSMap
	err := d.ask(ctx, query{"fs dump", nil, &servers})
	for _, fs := range servers.FileSystems {
		err = errors.Join(err, d.command(ctx, "fs set", client.Args{"fs_name": fs.Map.Name, "var": "allow_standby_replay", "val": "true"}))
	}
	return err
}

func (d domain) destroyDaemon(ctx context.Context, c *method.Call, k daemonKind) (any, error) {
	daemon := cephcluster.Daemon{Type: k.name, ID: c.Values[k.parameter]}
	return d.saveAndFollow(ctx, c, "cephdestroy"+k.name, daemon.String(), edit{}, func(config *cephcluster.Config) ([]change, error) {
		node, exists := nodeWith(config, daemon)
		if !exists {
			return nil, fmt.Errorf("no such %s id '%s'", k.noun, daemon.ID)
		}
		ch := setServices(node.Name, slices.DeleteFunc(slices.Clone(node.Services), func(s cephcluster.Daemon) bool { return s == daemon }))
		if k.name == cephcluster.Mon {
			if countDaemons(config, k.name) == 1 {
				return nil, errors.New("can't remove last monitor")
			}
			ch.Set["mon-address"] = ""
		}
		return []change{ch}, nil
	})
}
