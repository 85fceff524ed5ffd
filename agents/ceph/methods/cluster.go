package methods

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/packages"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
)

func (d domain) clusterRows() []method.Method {
	const status = "Show the health, capacity and daemons of the Ceph cluster."
	return []method.Method{
		{At: "GET /cluster/ceph", Text: "List the API paths for the Ceph cluster.", Below: "name"},
		{At: "GET /cluster/ceph/status", Text: status, Needs: mayRead, Do: d.status},
		{At: "GET /cluster/ceph/metadata", Text: "Show the version and host of every Ceph daemon.", Needs: mayRead, Do: d.metadata, Keys: schema.Keys{
			"scope": schema.Choice("all", "versions").Else("all").Help("With versions, return only the Ceph version of each node."),
		}},
		{At: "GET" + onNode, Text: "List the API paths for Ceph on a node.", Needs: mayRead, Below: "name"},
		{At: "GET" + onNode + "/status", Text: status, OnNode: true, Needs: mayRead, Do: d.status},
		{At: "GET" + onNode + "/crush", Text: "Show the CRUSH map as text.", OnNode: true, Needs: mayRead, Do: d.crushMap},
		{At: "GET" + onNode + "/rules", Text: "List the CRUSH rules.", OnNode: true, Needs: mayRead, Below: "name", Do: d.rules},
		{At: "GET" + onNode + "/releases", Text: "List the Ceph releases that the node can install.", OnNode: true, Needs: mayRead, Do: d.releases},
		{At: "GET" + onNode + "/log", Text: "Read Ceph's cluster log, which nodes with a monitor have.", OnNode: true, Needs: method.On("/nodes/{node}", "Sys.Syslog"), Do: d.log, Keys: schema.Keys{
			"start": schema.Integer().Min(0).Help("Skip this many lines."), "limit": schema.Integer().Min(0).Help("Return at most this many lines."),
		}},
		{At: "POST" + onNode + "/init", Tool: "pveceph init", Text: "Create the configuration and the keys of a new Ceph cluster.", OnNode: true, Needs: mayModify, Do: method.Silent(d.initialize), Keys: schema.Keys{
			"network":         schema.Named("CIDR").Long(128).Help("The public network, on which monitors and clients communicate. Without it, each node uses its cluster address."),
			"cluster-network": schema.Named("CIDR").Long(128).Needs("network").Help("A separate network for replication between OSDs."),
			"size":            schema.Integer().Min(1).Max(7).Else(3).Help("The default number of replicas of new pools."),
			"min_size":        schema.Integer().Min(1).Max(7).Else(2).Help("The default number of replicas that new pools need to accept I/O."),
			"pg_bits":         schema.Integer().Min(6).Max(14).Else(6).Help("Accepted for compatibility; has no effect."),
			"disable_cephx":   schema.Bool().Else(0).Help("Do not authenticate daemons and clients. Anybody on the network can then read and change all data."),
		}},
	}
}

// status passes Ceph's answers on as they are, with the details that "ceph status" leaves out.
func (d domain) status(ctx context.Context, _ *method.Call) (any, error) {
	var summary map[string]json.RawMessage
	var health, monitors, managers json.RawMessage
	err := d.ask(ctx, query{"status", nil, &summary}, query{"health", client.Args{"detail": "detail"}, &health}, query{"mon dump", nil, &monitors}, query{"mgr dump", nil, &managers})
	if err != nil {
		return nil, err
	}
	answer := method.Record{"health": health, "monmap": monitors, "mgrmap": managers}
	for key, value := range summary {
		answer.Preset(key, value)
	}
	return answer, nil
}

// hostOf returns the node in a daemon's metadata.
func hostOf(metadata method.Record) string {
	return state.Metadata{Hostname: textOf(metadata, "hostname")}.Node()
}

var versionText = lazyregexp.New(`^ceph version ((\d+)\.(\d+)\.(\d+)\S*) \((\w+)\)`)

// describeVersion parses "ceph version 18.2.7 (COMMIT) reef (stable)". It returns nil for any other text.
func describeVersion(text string) method.Record {
	m := versionText.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	return method.Record{"buildcommit": m[5], "version": method.Record{"str": m[1], "parts": m[2:5]}}
}

// metadata takes the version of another node from its daemons, and that of this node from the installed program.
func (d domain) metadata(ctx context.Context, c *method.Call) (any, error) {
	var mon, mgr, mds, osd []method.Record
	err := d.ask(ctx, query{"mon metadata", nil, &mon}, query{"mgr metadata", nil, &mgr}, query{"mds metadata", nil, &mds}, query{"osd metadata", nil, &osd})
	onlyVersions := c.Values["scope"] == "versions"
	if err != nil && !onlyVersions {
		return nil, err
	}
	nodes := method.Record{}
	noteVersion := func(node, text string) {
		if version := describeVersion(text); version != nil {
			nodes.Preset(node, version)
		}
	}
	installed, _ := d.Machine.Version(ctx, cephcluster.Mon) // a node without Ceph has no entry
	noteVersion(d.Node, installed)
	for _, list := range [][]method.Record{mon, mgr, mds, osd} {
		for _, daemon := range list {
			noteVersion(hostOf(daemon), textOf(daemon, "ceph_version"))
			for _, key := range []string{"mem_swap_kb", "mem_total_kb"} {
				if n, err := strconv.ParseInt(textOf(daemon, key), 10, 64); err == nil {
					daemon[key] = n
				}
			}
		}
	}
	if onlyVersions {
		return method.Record{"node": nodes}, nil
	}
	return method.Record{"node": nodes, "mon": byNameAndHost(mon), "mgr": byNameAndHost(mgr), "mds": byNameAndHost(mds), "osd": append([]method.Record{}, osd...)}, nil
}

func byNameAndHost(daemons []method.Record) method.Record {
	all := method.Record{}
	for _, daemon := range daemons {
		all[textOf(daemon, "name")+"@"+hostOf(daemon)] = daemon
	}
	return all
}

func (d domain) crushMap(ctx context.Context, _ *method.Call) (any, error) {
	if err := d.requireMonitors(); err != nil {
		return nil, err
	}
	compiled, err := d.Ceph.Run(ctx, client.Command{Prefix: "osd getcrushmap", Timeout: readTimeout})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	text, err := d.Machine.Runner.Run(ctx, host.Command{Argv: []string{"crushtool", "--decompile", "-"}, Stdin: compiled})
	return string(text), err
}

func (d domain) rules(ctx context.Context, _ *method.Call) (any, error) {
	var names []string
	err := d.ask(ctx, query{"osd crush rule ls", nil, &names})
	all := []method.Record{}
	for _, name := range names {
		all = append(all, method.Record{"name": name})
	}
	return all, err
}

// releases lists the one release that the node's package sources offer.
func (d domain) releases(ctx context.Context, _ *method.Call) (any, error) {
	offer, err := packages.Offered(ctx, d.Machine.Runner)
	if err != nil || offer.Version == "" {
		return []method.Record{}, err
	}
	return []method.Record{{"release": offer.Name, "version": offer.Version, "available": 1, "is-default": 1, "unsupported": 0}}, nil
}

func (d domain) log(_ context.Context, c *method.Call) (any, error) {
	if _, err := d.readConf(); err != nil {
		return nil, err
	}
	f, err := os.Open(d.Machine.Root + "/var/log/ceph/ceph.log")
	if errors.Is(err, fs.ErrNotExist) {
		return method.Part{Data: []method.Record{{"n": 1, "t": "no content"}}, Total: 1}, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	start, _ := strconv.Atoi(c.Values["start"])
	limit, _ := strconv.Atoi(cmp.Or(c.Values["limit"], "50"))
	lines, total, scanner := []method.Record{}, 0, bufio.NewScanner(f)
	for scanner.Buffer(nil, 16<<20); scanner.Scan(); {
		if total++; total > start && (limit == 0 || len(lines) < limit) {
			lines = append(lines, method.Record{"n": total, "t": scanner.Text()})
		}
	}
	return method.Part{Data: lines, Total: total}, scanner.Err()
}

// initialize adds the cluster's section, and waits until the agent has written ceph.conf. It can be repeated.
func (d domain) initialize(ctx context.Context, c *method.Call) error {
	if err := d.requireInstalled(cephcluster.Mon); err != nil {
		return err
	}
	_, err := d.save(ctx, func(config *cephcluster.Config) ([]change, error) {
		set := pick(c, "network", "cluster-network", "size", "min_size")
		if c.Bool("disable_cephx") && config.Cluster == nil {
			set["cephx"] = "0"
		}
		return []change{{Type: cephcluster.TypeCluster, Name: cephcluster.ClusterName, Set: set}}, nil
	})
	if err != nil {
		return err
	}
	return state.Await(ctx, 25*time.Second, func() error {
		_, status, err := d.readStatus()
		item, reported := status.Item(cephcluster.TypeCluster, cephcluster.ClusterName)
		if item.State == cephcluster.Failed {
			return fmt.Errorf("%s: %s", cephcluster.File, item.Reason)
		}
		// The operator may have prepared ceph.conf, so only the fsid shows that the agent has written it.
		conf, unreadable := d.view().Text(cephconf.Path)
		if err = errors.Join(err, unreadable); err == nil && (!reported || cephconf.Parse(conf).Get("global", "fsid") == "") {
			return state.Waitf("%s is saved, but not applied yet: %s", cephcluster.File, cmp.Or(item.Reason, "the Ceph agent has not reported"))
		}
		return err
	})
}

func (d domain) configRows() []method.Method {
	const at, option = "GET" + onNode + "/cfg", `(?^i:[0-9a-z\-_\.]+:[0-9a-zA-Z\-_]+)`
	return []method.Method{
		{At: at, Text: "List the API paths for Ceph's configuration.", Below: "name"},
		{At: at + "/raw", Text: "Show ceph.conf.", OnNode: true, Needs: mayRead, Do: func(context.Context, *method.Call) (any, error) { return d.readConf() }},
		{At: at + "/db", Text: "List the options in the monitors' configuration database.", OnNode: true, Needs: mayRead, Do: d.database},
		{At: at + "/value", Text: "Show options as ceph.conf or the configuration database sets them.", OnNode: true, Needs: mayAudit, Do: d.options, Keys: schema.Keys{
			"config-keys": schema.Matching(`^(?:` + option + `)(?:[;, ]` + option + `)*$`).Long(4096).Must().Help("The options as SECTION:NAME, separated by semicolons, such as global:osd-pool-default-size."),
		}},
	}
}

func (d domain) database(ctx context.Context, _ *method.Call) (any, error) {
	options := []method.Record{}
	err := d.ask(ctx, query{"config dump", nil, &options})
	for _, option := range options {
		option["can_update_at_runtime"] = method.Flag(option["can_update_at_runtime"] == true)
	}
	return options, err
}

func (d domain) options(ctx context.Context, c *method.Call) (any, error) {
	content, err := d.readConf()
	if err != nil {
		return nil, err
	}
	var database state.Cluster
	if d.requireMonitors() == nil { // before the first monitor, there is only the file
		if err := d.ask(ctx, query{"config dump", nil, &database.Options}); err != nil {
			return nil, err
		}
	}
	conf, sections := cephconf.Parse(content), map[string]map[string]string{}
	for _, wanted := range schema.SplitList(c.Values["config-keys"]) {
		section, key, _ := strings.Cut(wanted, ":")
		key = cephconf.NormalizeKey(key)
		if value := cmp.Or(conf.Get(section, key), database.Option(section, key)); value != "" {
			if sections[section] == nil {
				sections[section] = map[string]string{}
			}
			sections[section][strings.ReplaceAll(key, "_", "-")] = value
		}
	}
	return sections, nil
}

// StatusText returns what "ceph status" prints.
func StatusText(ctx context.Context, o Options) (string, error) {
	if err := (domain{o}).requireMonitors(); err != nil {
		return "", err
	}
	text, err := o.Ceph.Run(ctx, client.Command{Prefix: "status", Args: client.Args{"format": "plain"}})
	return string(text), err
}
