package facts

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/firewall"
	fw "etcpve/cfs/format/firewall"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/layout"
)

// vanished returns the last definitions of the names that have left a rule file, or nil. The file
// system writes them before the rule file changes. If they cannot be read, rules fail closed.
func (r *Reader) vanished(scope fw.Scope, path string, rules *fw.Document) *fw.Document {
	before := r.lost[path]
	if rules == nil {
		return nil
	}
	if time.Since(before.read) < lostRefresh {
		return before.document
	}
	var d *fw.Document
	if content, err := r.Tree.ReadFile(kept.Vanished.Path(path)); err == nil {
		if d = before.document; d == nil || d.String() != string(content) {
			d = fw.ParseFragment(scope, kept.Vanished.Path(path), string(content))
		}
	}
	if r.lost == nil {
		r.lost = map[string]lostNames{}
	}
	r.lost[path] = lostNames{d, time.Now()}
	return d
}

// lostNames are the vanished definitions of one rule file, and when they were read.
type lostNames struct {
	document *fw.Document
	read     time.Time
}

// lostRefresh is how long they are not read again while their rule file stays the same.
const lostRefresh = 25 * time.Second

// removalGrace is how long running guests keep the rules of a removed file in any case. git and
// rsync remove a file before they write it, and rm -r removes it before the guests' own files.
const removalGrace = 5 * time.Second

// removals are what one reading has found out about removed rule files.
type removals struct {
	notices []string
	waiting bool
}

// removedFile decides what counts for a rule file that does not exist. A running guest whose
// configuration is gone too was not meant to lose its filter, and keeps it until it stops.
func (r *Reader) removedFile(scope fw.Scope, path string) (File, error) {
	last := r.lastGood(scope, path)
	if last == nil {
		return File{}, nil
	}
	if !last.Enabled("enable", false) || scope != fw.Cluster && scope != fw.Guest {
		r.forget(path)
		return File{}, nil
	}
	running, err := r.filteredGuests()
	if err != nil {
		return File{}, err
	}
	maps.DeleteFunc(running, func(vmid uint32, _ layout.Kind) bool { return scope == fw.Guest && layout.FirewallPath(vmid) != path })
	vmids := slices.Sorted(maps.Keys(running))
	isStray := func(vmid uint32) bool {
		_, err := r.Tree.Stat(layout.Guest{VMID: vmid, Node: r.Node, Kind: running[vmid]}.Path())
		return err != nil
	}
	switch {
	case slices.ContainsFunc(vmids, isStray):
		r.unmarkRemoved(path)
		r.notice("%s was removed; its rules stay in force while guests run without a configuration", path)
	case len(vmids) > 0 && r.removedSince(path) < removalGrace:
		r.removed.waiting = true
	default:
		if len(vmids) > 0 {
			r.notice("%s was removed; these running guests are no longer filtered: %v", path, vmids)
		}
		r.forget(path)
		return File{}, nil
	}
	return File{Path: path, Content: []byte{}, Document: last, Removed: true}, nil
}

func (r *Reader) notice(format string, args ...any) {
	r.removed.notices = append(r.removed.notices, fmt.Sprintf(format, args...))
}

// removedSince returns for how long a file is known to be gone, by any process.
func (r *Reader) removedSince(path string) time.Duration {
	mark := r.keptAt(path) + ".removed"
	if info, err := os.Stat(mark); err == nil && r.Keep != "" {
		return time.Since(info.ModTime()).Abs()
	}
	if r.Keep == "" || unix.Access(r.Keep, unix.W_OK) != nil { // without the mark the wait would never end
		return removalGrace
	}
	r.later(func() { _ = os.WriteFile(mark, nil, 0o600) })
	return 0
}

func (r *Reader) unmarkRemoved(path string) {
	mark := r.keptAt(path) + ".removed"
	r.later(func() { _ = os.Remove(mark) }) // there is mostly none
}

// filteredGuests returns the guests that have a filtered NIC in the kernel and whose last rules
// were enabled.
func (r *Reader) filteredGuests() (map[uint32]layout.Kind, error) {
	all := map[uint32]layout.Kind{}
	if cluster := r.lastGood(fw.Cluster, layout.ClusterFirewall); cluster == nil || !cluster.Enabled("enable", false) {
		return all, nil
	}
	links, err := r.links()
	for name := range links {
		g, _, ok := pluggedAt(name, links)
		if !ok {
			continue
		}
		if rules := r.lastGood(fw.Guest, layout.FirewallPath(g.VMID)); rules != nil && rules.Enabled("enable", false) {
			all[g.VMID] = map[bool]layout.Kind{true: layout.LXC, false: layout.QEMU}[g.Container]
		}
	}
	return all, err
}

// pluggedAt returns the guest and the NIC that are plugged into a firewall bridge.
func pluggedAt(bridge string, links map[string]bool) (g firewall.Guest, n firewall.NIC, ok bool) {
	if _, err := fmt.Sscanf(bridge, "fwbr%di%d", &g.VMID, &n.Number); err != nil {
		return g, n, false
	}
	n.Firewall = true
	g.Container = !links[g.Port(n)]
	return g, n, links[g.Port(n)]
}
