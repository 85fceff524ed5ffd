package methods

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/osdvolumes"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/cephcluster"
)

// A crushNode is an OSD or a bucket in the output of "osd tree" and "osd df".
type crushNode struct {
	ID          int
	Name, Type  string
	Children    []int
	Class       string  `json:"device_class"`
	CrushWeight float64 `json:"crush_weight"`
	Reweight    float64

	// Only "osd df" has these.
	KB          int64
	UsedKB      int64 `json:"kb_used"`
	Utilization float64
	PGs         int
}

// osdFacts is all that Ceph says about its OSDs.
type osdFacts struct {
	tree, usage struct{ Nodes []crushNode }
	osds        state.OSDMap
	metadata    []method.Record
	latency     struct {
		OSDStats struct {
			Infos []struct {
				ID    int
				Stats method.Record `json:"perf_stats"`
			} `json:"osd_perf_infos"`
		}
	}
}

func (d domain) osdTree(ctx context.Context, _ *method.Call) (any, error) {
	var f osdFacts
	if err := d.ask(ctx, query{"osd tree", nil, &f.tree}, query{"osd dump", nil, &f.osds}, query{"osd metadata", nil, &f.metadata}); err != nil {
		return nil, err
	}
	d.askManager(ctx, query{"osd df", nil, &f.usage}, query{"osd perf", nil, &f.latency})
	records, isChild := f.records(), map[int]bool{}
	for _, n := range f.tree.Nodes {
		if n.ID >= 0 {
			continue
		}
		children := []method.Record{}
		for _, id := range n.Children {
			child := records[id]
			if child == nil {
				continue
			}
			if children, isChild[id] = append(children, child), true; id >= 0 && n.Type == "host" {
				child["host"] = n.Name
				if version, known := child["ceph_version_short"]; known {
					records[n.ID]["version"] = version
				}
			}
		}
		records[n.ID]["children"] = children
	}
	roots := []method.Record{}
	for _, n := range f.tree.Nodes {
		if !isChild[n.ID] {
			roots = append(roots, records[n.ID])
		}
	}
	return method.Record{"flags": f.osds.Flags, "root": method.Record{"leaf": 0, "children": roots}}, nil
}

// records describes each OSD and bucket. IDs are strings, as clients compare them with strings.
func (f *osdFacts) records() map[int]method.Record {
	all := map[int]method.Record{}
	for _, n := range f.tree.Nodes {
		r := method.Record{"id": strconv.Itoa(n.ID), "name": n.Name, "type": n.Type, "leaf": method.Flag(n.ID >= 0)}
		if o, isOSD := f.osds.OSD(n.ID); isOSD {
			r["status"], r["in"], r["crush_weight"], r["reweight"] = "down", o.In, n.CrushWeight, n.Reweight
			if r.Put("device_class", n.Class); o.Up == 1 {
				r["status"] = "up"
			}
		}
		all[n.ID] = r
	}
	for _, n := range f.usage.Nodes {
		if r := all[n.ID]; r != nil {
			r["total_space"], r["bytes_used"], r["percent_used"], r["pgs"] = n.KB<<10, n.UsedKB<<10, n.Utilization, n.PGs
		}
	}
	for _, info := range f.latency.OSDStats.Infos {
		if r := all[info.ID]; r != nil {
			copyFields(r, info.Stats, "commit_latency_ms", "apply_latency_ms")
		}
	}
	for _, m := range f.metadata {
		if id, ok := m["id"].(float64); ok && all[int(id)] != nil {
			r := all[int(id)]
			copyFields(r, m, "ceph_version", "ceph_version_short")
			for to, from := range map[string]string{"osdtype": "osd_objectstore", "blfsdev": "bluestore_bdev_dev_node", "dbdev": "bluefs_db_dev_node", "waldev": "bluefs_wal_dev_node"} {
				r.Put(to, textOf(m, from))
			}
		}
	}
	return all
}

func (d domain) osdDetails(ctx context.Context, c *method.Call) (any, error) {
	o, err := d.findOSD(ctx, c.Values["osdid"])
	if err != nil {
		return nil, err
	}
	var m method.Record
	if err := d.ask(ctx, query{"osd metadata", client.Args{"id": o.Number}, &m}); err != nil {
		return nil, err
	}
	config, err := d.readConfig()
	section, _ := config.OSDWithUUID(o.UUID)
	osd := method.Record{"id": o.Number, "version": textOf(m, "ceph_version_short") + " (" + textOf(m, "ceph_release") + ")", "encrypted": method.Flag(section.Encrypted), "mem_usage": 0}
	copyFields(osd, m, "hostname", "osd_data", "osd_objectstore", "front_addr", "back_addr", "hb_front_addr", "hb_back_addr")
	if process, err := d.processOf(ctx, o.Daemon()); err == nil {
		usage, _ := host.Proc.Usage(process) // it may just have ended
		osd["pid"], osd["mem_usage"] = process.PID, usage.RSS
	}
	devices := []method.Record{}
	for _, device := range [][2]string{{"block", "bluestore_bdev_"}, {"db", "bluefs_db_"}, {"wal", "bluefs_wal_"}} {
		field := func(name string) string { return textOf(m, device[1]+name) }
		if size, err := strconv.ParseInt(field("size"), 10, 64); err == nil {
			devices = append(devices, method.Record{"device": device[0], "dev_node": cmp.Or(field("dev_node"), field("path")), "physical_device": field("devices"),
				"size": size, "type": field("type"), "support_discard": method.Flag(field("support_discard") == "1")})
		}
	}
	return method.Record{"osd": osd, "devices": devices}, err
}

// processOf finds a running daemon of this node as the owner of its admin socket.
func (d domain) processOf(ctx context.Context, daemon cephcluster.Daemon) (host.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	connection, err := new(net.Dialer).DialContext(ctx, "unix", d.Machine.Root+"/run/ceph/ceph-"+daemon.String()+".asok")
	if err != nil {
		return host.Process{}, err
	}
	defer connection.Close()
	raw, err := connection.(*net.UnixConn).SyscallConn()
	if err != nil {
		return host.Process{}, err
	}
	var owner *syscall.Ucred
	var failure error
	err = raw.Control(func(fd uintptr) {
		owner, failure = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	if err = cmp.Or(err, failure); err != nil {
		return host.Process{}, err
	}
	return host.Proc.Find(int(owner.Pid))
}

func (d domain) osdVolume(ctx context.Context, c *method.Call) (any, error) {
	volumes, err := osdvolumes.List(ctx, d.Machine.Runner)
	if err != nil {
		return nil, err
	}
	role := cmp.Or(c.Values["type"], "block")
	i := slices.IndexFunc(volumes, func(v osdvolumes.Volume) bool { return strconv.Itoa(v.OSD) == c.Values["osdid"] && v.Role == role })
	if i < 0 {
		return nil, fmt.Errorf("OSD '%s' has no logical volume of type '%s' on node %s", c.Values["osdid"], role, d.Node)
	}
	v := volumes[i]
	return method.Record{"lv_name": v.Name, "lv_path": v.Path, "lv_size": v.Size, "lv_uuid": v.UUID, "vg_name": v.Group, "creation_time": strings.TrimSpace(v.Created)}, nil
}
