package replica

// Remote stands for another cluster where a record or a job names a node. No node can have this name.
const Remote = "@remote"

// IsStandby reports whether the guest is live in another cluster, and this cluster has only a copy.
func (r Record) IsStandby() bool { return r.Node == Remote }

// PairSuffix ends the name of the file that pairs a guest with one in another cluster.
const PairSuffix = ".pair"

// PairPath returns the place of that file.
func PairPath(vmid uint32) string { return Path(vmid) + PairSuffix }
