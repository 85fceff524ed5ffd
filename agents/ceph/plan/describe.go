package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/ceph/state"
	"etcpve/cfs/format/cephcluster"
	"etcpve/cfs/format/cephconf"
)

// A description is a cluster.cfg in the making.
type description struct {
	content string
	err     error
}

// add appends a section. Pairs are keys and values; an empty value is left out.
func (d *description) add(kind, id string, pairs ...string) {
	var settings []cephcluster.Setting
	for pair := range slices.Chunk(pairs, 2) {
		settings = append(settings, cephcluster.Setting{Key: pair[0], Value: pair[1]})
	}
	if d.err == nil && cephcluster.Definition.ID.Check(id) == nil { // an object with another name stays unmanaged
		d.content, d.err = cephcluster.Set(d.content, kind, id, settings...)
	}
}

// Describe returns the cluster.cfg of an existing cluster: applying it moves no data and removes
// no monitor. It has no line for what Ceph's own commands can change, because a line would be enforced.
// Metadata has that of the managers, metadata servers and OSDs, by type.
func Describe(c *state.Cluster, metadata map[string][]state.Metadata, confText string, members map[string]bool) (string, error) {
	conf, d := cephconf.Parse(confText), &description{}
	d.add(cephcluster.TypeCluster, cephcluster.ClusterName, "fsid", c.Status.FSID)
	services := servicesByNode(c, metadata, conf)
	for _, node := range slices.Sorted(maps.Keys(services)) {
		if _, member := members[node]; member {
			d.add(cephcluster.TypeNode, node, "services", cephcluster.FormatServices(node, services[node]))
		}
	}
	for _, o := range c.OSDMap.OSDs {
		node := c.Crush.HostOf(o.Number)
		if i := slices.IndexFunc(metadata[cephcluster.OSDDaemon], func(m state.Metadata) bool { return m.ID == o.Number }); i >= 0 {
			node = cmp.Or(metadata[cephcluster.OSDDaemon][i].Node(), node)
		}
		if _, member := members[node]; !member || o.IsDestroyed() {
			continue
		}
		d.add(cephcluster.TypeOSD, node+"-"+o.Daemon().ID, "node", node, "uuid", o.UUID)
	}
	for _, pool := range c.OSDMap.Pools {
		if !pool.IsInternal() {
			d.addPool(c, pool)
		}
	}
	for _, fs := range c.FSMap.FileSystems {
		d.add(cephcluster.TypeFS, fs.Map.Name)
	}
	if refused, _ := cephcluster.Check(d.content); d.err == nil && len(refused) > 0 {
		return "", fmt.Errorf("the cluster cannot be described: %w", &refused[0])
	}
	return d.content, d.err
}

func servicesByNode(c *state.Cluster, metadata map[string][]state.Metadata, conf *cephconf.File) map[string][]cephcluster.Daemon {
	services := map[string][]cephcluster.Daemon{}
	add := func(node, kind, id string) {
		if d := (cephcluster.Daemon{Type: kind, ID: id}); node != "" && !slices.Contains(services[node], d) {
			services[node] = append(services[node], d)
		}
	}
	for _, m := range c.MonMap.Mons {
		add(c.NodeOfMonitor(m.Name), cephcluster.Mon, m.Name)
	}
	for _, kind := range []string{cephcluster.Mgr, cephcluster.MDS} {
		for _, m := range metadata[kind] {
			add(m.Node(), kind, m.Name)
		}
		for _, name := range conf.Sections() { // has those that do not run
			if id, ok := strings.CutPrefix(name, kind+"."); ok {
				add(conf.Get(name, "host"), kind, id)
			}
		}
	}
	return services
}

func (d *description) addPool(c *state.Cluster, pool state.Pool) {
	application := ""
	for _, name := range []string{"cephfs", "rgw"} {
		if _, enabled := pool.Applications[name]; enabled {
			application = name
		}
	}
	if e := c.OSDMap.Erasure(pool); e.K > 0 {
		d.add(cephcluster.TypePool, pool.Name, "erasure-coding", fmt.Sprintf("k=%d,m=%d,profile=%s", e.K, e.M, pool.ErasureProfile), "application", application)
		return
	}
	d.add(cephcluster.TypePool, pool.Name, "application", application)
}
