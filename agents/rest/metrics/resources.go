package metrics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A resource is an entry of GET /cluster/resources. The numbers that it lacks are nil.
type resource struct {
	ID, Type, Node, Status       string
	Name, Tags, Lock, HAState    string
	Storage, PluginType, Content string
	Subtype                      string // of a storage whose PluginType is a stand-in
	Template                     int

	Shared, MaxCPU, MaxMem, MaxDisk    *float64
	Uptime, CPU, Mem, Disk             *float64
	NetIn, NetOut, DiskRead, DiskWrite *float64
}

// The states that have a series even while they do not hold, as in the exporter.
var (
	nodeHAStates  = []string{"online", "maintenance", "unknown", "fence", "gone"}
	guestHAStates = []string{"stopped", "request_stop", "request_start", "request_start_balance", "started", "fence", "recovery", "migrate", "relocate", "freeze", "error"}
	lockStates    = []string{"backup", "clone", "create", "migrate", "rollback", "snapshot", "snapshot-delete", "suspended", "suspending"}
)

func (c *Collector) addResources(ctx context.Context, s *Set, status clusterStatus) error {
	var resources []resource
	if err := c.get(ctx, "/cluster/resources", &resources); err != nil {
		return err
	}
	for _, r := range resources {
		isOnline := status.isOnline(r.Node) // the list keeps the last sample of a dead node for five minutes
		r.addState(s, isOnline)
		r.addSizes(s)
		if isOnline || r.Type == "pool" {
			r.addUsage(s)
		}
	}
	return nil
}

func (r *resource) addState(s *Set, isOnline bool) {
	const haHelp = "1 for the state of a node or guest in high availability."
	switch r.Type {
	case "node":
		s.states("pve_ha_state", haHelp, r.ID, "state", r.HAState, nodeHAStates)
	case "qemu", "lxc":
		addUp(s, r.ID, isOnline && r.Status == "running")
		s.gauge("pve_guest_info", "Information about a guest, in the labels.", 1,
			"id", r.ID, "node", r.Node, "name", r.Name, "type", r.Type, "template", strconv.Itoa(r.Template), "tags", r.Tags)
		s.states("pve_ha_state", haHelp, r.ID, "state", r.HAState, guestHAStates)
		s.states("pve_lock_state", "1 for the lock that a guest has.", r.ID, "state", r.Lock, lockStates)
	case "storage":
		addUp(s, r.ID, isOnline && r.Status == "available")
		content := slices.Sorted(strings.SplitSeq(r.Content, ","))
		s.gauge("pve_storage_info", "Information about a storage of a node, in the labels.", 1,
			"id", r.ID, "node", r.Node, "storage", r.Storage, "plugintype", cmp.Or(r.Subtype, r.PluginType), "content", strings.Join(content, ","))
		addKnown(s, "pve_storage_shared", "Whether all nodes see the same content on a storage.", r.ID, r.Shared)
	}
}

func (r *resource) addSizes(s *Set) {
	addKnown(s, "pve_cpu_usage_limit", "Number of CPUs.", r.ID, r.MaxCPU)
	addKnown(s, "pve_memory_size_bytes", "Total memory in bytes.", r.ID, r.MaxMem)
	addKnown(s, "pve_disk_size_bytes", "Size of a storage, or of the root disk of a node or guest, in bytes.", r.ID, r.MaxDisk)
}

func (r *resource) addUsage(s *Set) {
	addKnown(s, "pve_uptime_seconds", "Uptime in seconds.", r.ID, r.Uptime)
	addKnown(s, "pve_cpu_usage_ratio", "CPU usage, as a fraction of the available CPUs.", r.ID, r.CPU)
	addKnown(s, "pve_memory_usage_bytes", "Used memory in bytes.", r.ID, r.Mem)
	addKnown(s, "pve_disk_usage_bytes", "Used disk space in bytes.", r.ID, r.Disk)
	received.addTo(s, r.ID, r.NetIn)
	sent.addTo(s, r.ID, r.NetOut)
	read.addTo(s, r.ID, r.DiskRead)
	written.addTo(s, r.ID, r.DiskWrite)
}

func addKnown(s *Set, name, help, id string, value *float64) {
	if value != nil {
		s.gauge(name, help, *value, "id", id)
	}
}

// A traffic is a count of bytes since a start. The exporter has it as a counter, and as a deprecated gauge.
type traffic struct{ counter, gauge, help string }

var (
	received = traffic{"pve_network_receive_bytes_total", "pve_network_receive_bytes", "Bytes received from the network."}
	sent     = traffic{"pve_network_transmit_bytes_total", "pve_network_transmit_bytes", "Bytes sent to the network."}
	read     = traffic{"pve_disk_read_bytes_total", "pve_disk_read_bytes", "Bytes read from disks."}
	written  = traffic{"pve_disk_written_bytes_total", "pve_disk_write_bytes", "Bytes written to disks."}
)

func (t traffic) addTo(s *Set, id string, value *float64) {
	if value != nil {
		s.counter(t.counter, t.help, *value, "id", id)
		s.gauge(t.gauge, t.help, *value, "id", id)
	}
}

// addNodeSamples adds the measurements of nodes that the list of resources lacks.
func (c *Collector) addNodeSamples(s *Set, status clusterStatus) error {
	samples, err := sample.Read(c.tree)
	if err != nil {
		return err
	}
	for _, m := range status {
		n, isKnown := samples.Nodes[m.Name]
		if !isKnown || m.Online == 0 {
			continue
		}
		addKnown(s, "pve_load1", "Load average over the last minute.", m.ID, number(n.Load))
		addKnown(s, "pve_cpu_wait_ratio", "Fraction of CPU time spent waiting for I/O.", m.ID, number(n.Wait))
		addKnown(s, "pve_swap_usage_bytes", "Used swap space in bytes.", m.ID, number(n.SwapUsed))
		addKnown(s, "pve_swap_size_bytes", "Total swap space in bytes.", m.ID, number(n.Swap))
		received.addTo(s, m.ID, number(n.NetIn))
		sent.addTo(s, m.ID, number(n.NetOut))
	}
	return nil
}

// number returns nil for an unknown value.
func number(v sample.Value) *float64 {
	if v == (sample.Value{}) {
		return nil
	}
	return new(v.Number())
}

// A bootSetting is what a guest's own file says about onboot.
type bootSetting struct {
	value      string // empty if it is not set
	hasProfile bool
}

func parseBootSetting(g layout.Guest, text string) bootSetting {
	config, _ := guest.Parse(g.Kind, g.VMID, text) // an invalid line does not hide the others
	return bootSetting{config.Main.Get("onboot"), config.Main.Has(guest.Use)}
}

// addOnboot adds a series for each guest whose file or profile sets onboot.
func (c *Collector) addOnboot(s *Set) error {
	guests, failures := guestkit.All(c.tree)
	for _, g := range guests {
		value, err := c.readOnboot(g)
		switch {
		case errors.Is(err, fs.ErrNotExist): // it has just moved or been destroyed
		case err != nil:
			failures = errors.Join(failures, fmt.Errorf("guest %d: %w", g.VMID, err))
		case value != "":
			s.gauge("pve_onboot_status", "Whether a guest starts when its node boots.", flag(schema.IsTrue(value, false)),
				"id", fmt.Sprint(g.Kind, "/", g.VMID), "node", g.Node, "type", string(g.Kind))
		}
	}
	return failures
}

func (c *Collector) readOnboot(g layout.Guest) (string, error) {
	own, err := view.ParsedFile(view.Of(c.tree), g.Path(), func(text string) bootSetting { return parseBootSetting(g, text) })
	if err != nil {
		return "", err
	}
	if own.value != "" || !own.hasProfile {
		return own.value, nil
	}
	config, _, err := view.Of(c.tree).Guest(g)
	if err != nil {
		return "", err
	}
	return config.Main.Get("onboot"), nil
}
