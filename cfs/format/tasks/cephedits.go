package tasks

import (
	"maps"
	"slices"
)

// CephEdits returns the task types that follow an edit of ceph/cluster.cfg until the Ceph agent has
// applied it, each with its description.
func CephEdits() map[string]string {
	return map[string]string{
		"cephcreatemon": "create a monitor", "cephdestroymon": "remove a monitor",
		"cephcreatemgr": "create a manager", "cephdestroymgr": "remove a manager",
		"cephcreatemds": "create a metadata server", "cephdestroymds": "remove a metadata server",
		"cephcreateosd": "create an OSD", "cephdestroyosd": "destroy an OSD", "cephreplaceosd": "replace the disk of an OSD",
		"cephcreatepool": "create a pool", "cephsetpool": "change a pool", "cephdestroypool": "destroy a pool",
		"cephfscreate": "create a CephFS", "cephdestroyfs": "destroy a CephFS",
		"cephsetflags": "set the OSD flags", "cephmaintenance": "start or end a node's maintenance", "cephremovenode": "remove a dead node's daemons",
	}
}

func cephEditTypes() (all []Type) {
	edits := CephEdits()
	for _, name := range slices.Sorted(maps.Keys(edits)) {
		all = append(all, Type{Name: name, Text: "Wait for the Ceph agent to " + edits[name] + ".", Internal: true, Extra: internal("edit")})
	}
	return all
}
