package rest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/cluster/inventory"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A series is how Prometheus knows a figure. The names are those of prometheus-pve-exporter,
// so that what people have drawn with them goes on.
type series struct{ name, kind, help string }

var known = map[string]series{
	"uptime":      {"pve_uptime_seconds", "gauge", "Uptime in seconds."},
	"cpu_avg1":    {"pve_load1", "gauge", "Load average over the last minute."},
	"cpu_current": {"pve_cpu_usage_ratio", "gauge", "CPU usage, as a fraction of the available CPUs."},
	"cpu_iowait":  {"pve_cpu_wait_ratio", "gauge", "Fraction of CPU time spent waiting for I/O."},
	"cpu_max":     {"pve_cpu_usage_limit", "gauge", "Number of CPUs."},
	"mem_used":    {"pve_memory_usage_bytes", "gauge", "Used memory in bytes."},
	"mem_total":   {"pve_memory_size_bytes", "gauge", "Total memory in bytes."},
	"swap_used":   {"pve_swap_usage_bytes", "gauge", "Used swap space in bytes."},
	"swap_total":  {"pve_swap_size_bytes", "gauge", "Total swap space in bytes."},
	"disk_used":   {"pve_disk_usage_bytes", "gauge", "Used disk space in bytes."},
	"disk_total":  {"pve_disk_size_bytes", "gauge", "Total disk space in bytes."},
	"disk_read":   {"pve_disk_read_bytes", "counter", "Bytes read from disks."},
	"disk_write":  {"pve_disk_write_bytes", "counter", "Bytes written to disks."},
	"net_in":      {"pve_network_receive_bytes", "counter", "Bytes received from the network."},
	"net_out":     {"pve_network_transmit_bytes", "counter", "Bytes sent to the network."},
}

// metrics answers Prometheus, for callers who may see the cluster.
func (a *Agent) metrics(w http.ResponseWriter, r *http.Request) {
	err := a.auditor(r)
	var text string
	if err == nil {
		text, err = a.exposition(r.Context())
	}
	if err != nil {
		a.answer(w, r, false, nil, err)
		return
	}
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	if _, err := io.WriteString(w, text); err != nil {
		a.Log.Debug("metrics not sent", "from", r.RemoteAddr, "err", err)
	}
}

// auditor refuses callers who may not see all of the cluster.
func (a *Agent) auditor(r *http.Request) error {
	caller, err := a.identify(r)
	if err != nil {
		return refused(err)
	}
	rules, err := a.Who.Rules()
	if err != nil {
		return err
	}
	return method.Forbid(rules.Check(caller, "/", "Sys.Audit"))
}

// exposition is what the cluster knows of itself, each series together.
func (a *Agent) exposition(ctx context.Context) (string, error) {
	have, err := inventory.Look(a.Tree)
	if err != nil {
		return "", err
	}
	samples, err := sample.Read(a.Tree)
	if err != nil {
		return "", err
	}
	kinds := map[uint32]layout.Guest{}
	for _, g := range have.Guests {
		kinds[g.VMID] = g
	}
	lines := map[series][]string{}
	add := func(s series, value any, labels ...string) {
		lines[s] = append(lines[s], fmt.Sprintf("%s{%s} %v\n", s.name, strings.Join(labels, ","), value))
	}
	up := series{"pve_up", "gauge", "Whether a node is online, a guest is running or a storage is available."}
	for _, node := range have.Nodes {
		add(up, method.Flag(have.Online(node)), label("id", "node/"+node))
		add(series{"pve_node_info", "gauge", "Information about a node, in the labels."}, 1, label("id", "node/"+node), label("name", node))
	}
	for _, g := range have.Guests {
		s, id := have.Sample(g), fmt.Sprintf("%s/%d", g.Kind, g.VMID)
		add(up, method.Flag(s.Up()), label("id", id))
		add(series{"pve_guest_info", "gauge", "Information about a guest, in the labels."}, 1, label("id", id), label("node", g.Node), label("name", s.Name), label("type", string(g.Kind)), label("template", fmt.Sprint(method.Flag(s.Template))))
	}
	for _, name := range slices.Sorted(maps.Keys(samples.Storages)) {
		add(up, 1, label("id", "storage/"+name))
	}
	for _, f := range samples.Figures(kinds) {
		add(known[f.Name], f.Value, label("id", f.ID))
	}
	if err := errors.Join(a.cluster(add), a.fileSystem(add), a.agents(add)); err != nil {
		return "", err
	}
	a.moreGauges(ctx, add)
	var b strings.Builder
	for _, s := range slices.SortedFunc(maps.Keys(lines), func(x, y series) int { return strings.Compare(x.name, y.name) }) {
		fmt.Fprintf(&b, "# HELP %s %s\n# TYPE %s %s\n%s", s.name, s.help, s.name, s.kind, strings.Join(lines[s], ""))
	}
	return b.String(), nil
}

// moreGauges adds the values of Options.Gauges.
func (a *Agent) moreGauges(ctx context.Context, add func(s series, value any, labels ...string)) {
	if a.Gauges == nil {
		return
	}
	a.Gauges(ctx, func(name, help string, value int64, pairs ...string) {
		var labels []string
		for pair := range slices.Chunk(pairs, 2) {
			labels = append(labels, label(pair[0], pair[1]))
		}
		add(series{name, "gauge", help}, value, labels...)
	})
}

// cluster tells how the cluster file system is.
func (a *Agent) cluster(add func(s series, value any, labels ...string)) error {
	m, err := view.Of(a.Tree).Members()
	if err != nil {
		return err
	}
	add(series{"pve_cluster_info", "gauge", "Information about the cluster as seen by this node, in the labels."}, 1, label("id", "cluster/"+m.Name), label("nodes", fmt.Sprint(len(m.Nodes))), label("quorate", fmt.Sprint(method.Flag(m.Quorate || !m.Cluster))))
	add(series{"etcpve_quorate", "gauge", "Whether this node has quorum and can save files."}, method.Flag(m.Quorate || !m.Cluster))
	refused, err := a.Tree.ReadFile(".rejected")
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	add(series{"etcpve_rejected_saves", "gauge", "Number of recently rejected saves on this node."}, strings.Count(string(refused), "\n"))
	return err
}

// fileSystem tells how full the cluster file system is.
func (a *Agent) fileSystem(add func(s series, value any, labels ...string)) error {
	var s syscall.Statfs_t
	if err := syscall.Statfs(a.Tree.Dir(), &s); err != nil {
		return err
	}
	add(series{"etcpve_cfs_size_bytes", "gauge", "Capacity of the cluster file system in bytes."}, s.Blocks*uint64(s.Bsize))
	add(series{"etcpve_cfs_usage_bytes", "gauge", "Used space of the cluster file system in bytes."}, (s.Blocks-s.Bfree)*uint64(s.Bsize))
	add(series{"etcpve_cfs_files", "gauge", "Number of files and directories in the cluster file system."}, s.Files-s.Ffree)
	return nil
}

// ProcessStatusPrefix begins the names of the status documents that are about a process, not about a file.
const ProcessStatusPrefix = "process-"

// agents tells what came of the files that concern this node, and what the agents take.
func (a *Agent) agents(add func(s series, value any, labels ...string)) error {
	counts := map[reconcile.State]int{}
	for _, pattern := range []string{"*.cfg", "*/*.cfg", "firewall/*", "nodes/" + a.Node + "/*", "nodes/" + a.Node + "/*/*.conf"} {
		paths, err := fs.Glob(os.DirFS(a.Tree.Path(".status")), pattern)
		if err != nil {
			return err
		}
		for _, path := range paths {
			if name := filepath.Base(path); strings.HasPrefix(name, ProcessStatusPrefix) || name == problem.EntriesName {
				continue
			}
			state := reconcile.Read(a.Tree, path).State
			if counts[state]++; state == reconcile.Failed {
				add(series{"etcpve_agent_failure", "gauge", "A configuration file that its agent could not apply."}, 1, label("path", path))
			}
		}
	}
	for _, state := range []reconcile.State{reconcile.Applied, reconcile.Deferred, reconcile.Unknown, reconcile.Failed} {
		add(series{"etcpve_agent_files", "gauge", "Number of files of this node and of the cluster, by the state that their agent reports."}, counts[state], label("state", string(state)))
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	add(series{"etcpve_agent_memory_bytes", "gauge", "Memory used by the API process in bytes."}, memory.Sys-memory.HeapReleased)
	add(series{"etcpve_agent_goroutines", "gauge", "Number of goroutines in the API process."}, runtime.NumGoroutine())
	return nil
}

var quote = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func label(name, value string) string { return name + `="` + quote.Replace(value) + `"` }
