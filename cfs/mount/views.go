package mount

import (
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/journal"
	"etcpve/cfs/format/rights"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/treecache"
	"etcpve/cfs/mount/users"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/status"
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// newViews returns the virtual names of the root.
func (m *Mount) newViews() *virtual.Root {
	v := virtual.NewRoot()
	file := func(render func(uid uint32) []byte) virtual.File { return virtual.File{Mode: 0o440, Render: render} }

	v.Show(".clusterlog", file(func(uint32) []byte { return m.cfg.ClusterLog.JSON("") }))
	v.Show(".debug", virtual.Debug(m.cfg.Level))
	v.Show(".members", file(func(uint32) []byte { return virtual.Members(m.cfg.Node, m.cluster()) }))
	v.Show(".rrd", &virtual.Samples{Store: m.cfg.Status})
	v.Show(".version", file(m.renderVersion))
	v.Show(".vmlist", &virtual.Guests{Tree: m.cfg.Tree})
	for _, l := range layout.Links(m.cfg.Node) {
		v.Show(l.Name, virtual.Link(l.Target))
	}
	m.status.Documents = virtual.Documents{Node: m.cfg.Node, Tree: m.cfg.Tree, Store: m.cfg.Status, History: m.cfg.History, Cluster: m.cluster}
	v.Hide(virtual.StatusName, &m.status)
	v.Hide(virtual.EffectiveName, virtual.Effective{Node: m.cfg.Node, Tree: m.cfg.Tree})
	v.Hide(virtual.DriftName, virtual.File{Mode: 0o440, Unsized: true, Render: m.status.Drift})
	v.Hide(virtual.RejectedName, virtual.File{Mode: 0o444, Render: m.rejected.Render})
	if m.cfg.Labels != nil {
		v.Hide(virtual.LabelsName, &virtual.Guests{Tree: m.cfg.Tree, Labels: m.cfg.Labels})
	}
	v.Hide(virtual.AuthorName, virtual.File{Mode: 0o600, Render: func(uint32) []byte { return nil }})
	v.Hide(layout.VouchFile, virtual.WritableFile{File: virtual.File{Mode: 0o600, Render: func(uint32) []byte { return nil }, Store: m.vouched.Add}})
	v.Hide(clusterlog.File, virtual.Audit{Log: m.cfg.ClusterLog, Record: m.cfg.Audit})
	v.Hide(treecache.Dir, virtual.TreeCache{})
	v.Hide(layout.ClaimedDir, &m.claimedTasks)
	v.Hide(rights.File, virtual.File{Mode: 0o600, Unsized: true, Render: func(uint32) []byte { return m.users.Render() }})
	v.Hide(virtual.EventsName, file(func(uint32) []byte { return nil }))
	if m.cfg.History != nil {
		v.Hide(virtual.HistoryName, virtual.Past{Node: m.cfg.Node, Tree: m.cfg.Tree, History: m.cfg.History})
	}
	if j, ok := m.cfg.History.(virtual.Journal); ok {
		v.Hide(journal.AtDir, &virtual.At{Node: m.cfg.Node, Journal: j, Now: m.cfg.Now})
		v.Hide(journal.Dir, virtual.JournalFiles{Journal: j})
	}
	return v
}

// guestShownBy returns the path of the guest configuration that a file in .status or .effective
// describes. A user who may read the configuration may also read those two files.
func guestShownBy(name string) (path string, ok bool) {
	dir, path, _ := strings.Cut(name, "/")
	_, isGuest := layout.GuestOf(path)
	return path, isGuest && (dir == virtual.StatusName || dir == virtual.EffectiveName)
}

func (m *Mount) fillVirtual(out *fuse.Attr, id uint64, name string, info virtual.Info) {
	if path, ok := guestShownBy(name); ok {
		info.Mode |= m.users.Bits(path) & users.Read
	}
	t := info.Time
	if t == 0 {
		t = m.start.Unix()
	}
	m.describe(out, id, info.Mode, info.Dir, info.Size, t)
	if info.Link != "" {
		out.Mode = fuse.S_IFLNK | info.Mode
	}
}

// describes what .version counts.
func (m *Mount) renderVersion(uint32) []byte {
	return virtual.Versions(m.cfg.Node, m.start.Unix(), m.cluster().Change, m.cfg.Tree.GuestsVersion(), m.cfg.Tree.Counters(), m.cfg.Status.List(status.KV))
}

func (m *rules) cluster() virtual.Cluster {
	if m.cfg.Cluster == nil {
		return virtual.Cluster{}
	}
	return m.cfg.Cluster()
}
