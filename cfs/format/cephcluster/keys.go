// Package cephcluster reads, checks and edits ceph/cluster.cfg, which describes the Ceph
// cluster that runs on the nodes, and reads the lines of its status document.
//
// It works on text and never talks to Ceph.
package cephcluster

import (
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
)

// File is the path of the file, relative to the mount.
const File = "ceph/cluster.cfg"

// The section types.
const (
	TypeCluster = "cluster"
	TypeNode    = "node"
	TypeOSD     = "osd"
	TypePool    = "pool"
	TypeFS      = "fs"
)

// ClusterName is the ID of the one section of type cluster.
const ClusterName = "ceph"

// Flags are the cluster-wide OSD flags that the key flags accepts.
var Flags = []string{"noautoscale", "nobackfill", "nodeep-scrub", "nodown", "noin", "noout", "norebalance", "norecover", "noscrub", "notieragent", "noup", "pause"}

// The types of cephx keys.
const (
	KeyTypeAES     = "aes"     // known to all releases and kernels; insecure (CVE-2025-30156)
	KeyTypeAES256K = "aes256k" // known from Ceph 19.2.6, Ceph 20.2.4 and Linux 7.0 on
)

const (
	uuidPattern  = `[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`
	wordPattern  = `[A-Za-z0-9_][A-Za-z0-9_.\-]*`
	placePattern = `(?:chassis|rack|row|pdu|pod|room|datacenter|zone|region)=` + wordPattern
)

// Definition has the section types and their keys.
var Definition = &section.Definition{
	StopsAt:   section.NoKey,
	ID:        schema.Matching(`[^:/\s\-][^:/\s]*`).Long(200),
	IDsByType: true,
	Isolated:  true,
	Types: map[string]*section.Type{
		TypeCluster: {Properties: clusterKeys, Words: map[string][]string{"flags": Flags}},
		TypeNode:    {Properties: nodeKeys},
		TypeOSD:     {Properties: osdKeys},
		TypePool:    {Properties: poolKeys},
		TypeFS:      {Properties: fsKeys},
	},
}

var clusterKeys = schema.Keys{
	"network":          schema.Named("CIDR-list").Help("The public network, on which monitors and clients communicate. Without it, each node uses its cluster address."),
	"cluster-network":  schema.Named("CIDR-list").Needs("network").Help("A separate network for replication between OSDs."),
	"flags":            schema.Text().Help("Cluster-wide OSD flags, separated by commas, such as noscrub. A flag that this line has set is unset when it is taken off the list."),
	"osd-memory":       schema.Named("disk-size").Else("4G").Help("The memory target of each OSD, at least 896M."),
	"size":             schema.Integer().Min(2).Max(7).Else(3).Help("The default number of replicas of new pools."),
	"min_size":         schema.Integer().Min(1).Max(7).Else(2).Help("The default number of replicas that new pools need to accept I/O."),
	"cephx":            schema.Bool().Else(1).Help("Authenticate daemons and clients. It counts only when the cluster is created."),
	"storage-key-type": schema.Choice(KeyTypeAES, KeyTypeAES256K).Help("The type of the Ceph keys of new storages, from Ceph 19.2.6 and 20.2.4 on. Linux before 7.0 can map images and mount CephFS only with aes. The default is the best type that the kernel of the coordinating node can use."),
	"fsid":             schema.Matching(uuidPattern).Help("The ID of the Ceph cluster. The agent writes it, and never creates a second cluster for a file that has one."),
}

var nodeKeys = schema.Keys{
	"services":    schema.Text().Help("The daemons of the node, separated by commas: mon, mgr and mds, or none. A daemon is named after its node, unless it is written as TYPE.NAME."),
	"mon-address": schema.Named("ip-list").Help("The IP addresses of the monitor. It is required if the node has several in the public network."),
	"location":    schema.Matching(placePattern + `(?:,` + placePattern + `)*`).Help("The place of the node in the CRUSH map, such as room=1,rack=a."),
	"maintenance": schema.Bool().Else(0).Help("Set noout for the OSDs of the node, so that Ceph moves no data while they are down."),
}

var osdKeys = schema.Keys{
	"node":            schema.Named("pve-node").Must().Help("The node that has the disk."),
	"disk":            schema.Matching(`/dev/\S+`).Help("The disk or partition, by a stable path such as /dev/disk/by-id/wwn-0x5000c500a1b2c3d4."),
	"file":            schema.Named("disk-size").Help("Keep the data in a sparse file of this size instead of a disk, at least 1G. This is meant for trials."),
	"class":           schema.Matching(wordPattern).Help("The CRUSH device class, such as hdd, ssd or nvme. By default Ceph detects it."),
	"db":              schema.Matching(`/dev/\S+`).Help("A faster disk for the OSD's database. Several OSDs can share it."),
	"db-size":         schema.Named("disk-size").Needs("db").Help("The size of the database volume. The default is bluestore_block_db_size, or 10% of the OSD."),
	"wal":             schema.Matching(`/dev/\S+`).Help("A faster disk for the OSD's write-ahead log. Several OSDs can share it."),
	"wal-size":        schema.Named("disk-size").Needs("wal").Help("The size of the write-ahead log. The default is bluestore_block_wal_size, or 1% of the OSD."),
	"encrypted":       schema.Bool().Else(0).Help("Encrypt the OSD with dm-crypt. The monitors keep the key."),
	"osds-per-device": schema.Integer().Min(1).Max(16).Else(1).Help("Divide the disk among this many OSDs. The agent adds a section for each of the others."),
	"state":           schema.Choice(In, Out, Stopped, Removed).Else(In).Help("Without this line, 'ceph osd out' and 'ceph osd in' stand. With out, Ceph moves the data to other OSDs. With stopped, the daemon is stopped. With removed, the data is moved and the daemon is then stopped."),
	"uuid":            schema.Matching(uuidPattern).Help("The identity of the OSD. The agent writes it before it touches the disk."),
	"number":          schema.Integer().Min(0).Help("The OSD number that a replacement takes over. The agent writes it."),
	"destroy":         schema.Matching(uuidPattern).Help("Erase the OSD that has this UUID. With state removed it leaves the cluster; otherwise a new OSD takes its number."),
	"wipe":            schema.Matching(`[0-9a-f]{16}(?:,[0-9a-f]{16})*`).Help("Erase a disk that is not blank, if it has this fingerprint. The status shows the fingerprint."),
}

var storageKey = schema.Matching(`[01]|[A-Za-z][A-Za-z0-9\-_.]*[A-Za-z0-9]`).Else(0).
	Help("Add a storage to storage.cfg, with a Ceph key of its own. The value is the ID of the storage, or 1 for the name of the section.")

var erasureKeys = schema.Keys{
	"k":       schema.Integer().Min(2).Must().Help("The number of data chunks."),
	"m":       schema.Integer().Min(1).Must().Help("The number of coding chunks, which is how many failures the pool survives."),
	"profile": schema.Matching(wordPattern).Help("Use this existing erasure code profile."),
}

var poolKeys = schema.Keys{
	"size":              schema.Integer().Min(1).Max(7).Help("The number of replicas, at least 2. A new pool gets the default of the cluster."),
	"min_size":          schema.Integer().Min(1).Help("The number of replicas or chunks that the pool needs to accept I/O."),
	"pg_num":            schema.Integer().Min(1).Max(32768).Else(32).Help("The number of placement groups. While the autoscaler is on, it counts only when the pool is created."),
	"pg_num_min":        schema.Integer().Min(0).Max(32768).Help("The smallest number of placement groups that the autoscaler may choose."),
	"pg_autoscale_mode": schema.Choice("on", "off", "warn").Help("Whether Ceph adjusts the number of placement groups. Ceph's default is on."),
	"target_size":       schema.Named("disk-size").Help("The expected size of the pool, for the autoscaler."),
	"target_size_ratio": schema.Number().Min(0).Help("The expected share of the pool relative to other pools, for the autoscaler."),
	"application":       schema.Choice("rbd", "cephfs", "rgw").Else("rbd").Help("What the pool is used for."),
	"crush_rule":        schema.Matching(wordPattern).Help("Use this existing CRUSH rule instead of class and failure-domain."),
	"class":             schema.Matching(wordPattern).Help("Keep the data only on OSDs of this device class."),
	"failure-domain":    schema.Choice("osd", "host", "chassis", "rack", "row", "pdu", "pod", "room", "datacenter", "zone", "region").Help("Keep each replica in another unit of this kind. The default is host if at least three nodes have OSDs, and otherwise osd."),
	"erasure-coding":    schema.Nested(erasureKeys).Help("Store chunks instead of replicas, such as k=2,m=1. It cannot be changed later."),
	"data-pool":         schema.Matching(`[^:/\s]+`).Help("An erasure-coded pool in which the storage of this pool keeps the data of its images."),
	"storage":           storageKey,
	"destroy":           schema.Integer().Min(1).Help("Delete the pool if it has this number and is empty. The status shows the number."),
}

var fsKeys = schema.Keys{
	"pg_num":        schema.Integer().Min(8).Max(32768).Else(32).Help("The number of placement groups of the data pool when it is created. The metadata pool gets a quarter, at least 8."),
	"storage":       storageKey,
	"destroy":       schema.Integer().Min(1).Help("Remove the file system if it has this number. The status shows the number."),
	"destroy-pools": schema.Bool().Else(0).Needs("destroy").Help("Also delete the pools of the file system, with all files."),
}
