package guestkit

import (
	"fmt"
	"maps"
	"slices"

	"etcpve/cfs/format/user"
)

// HasPool refuses a pool that the text of user.cfg does not define. None is no pool.
func HasPool(users, name string) error {
	if name == "" || user.Parse(users).Pools[name] != nil {
		return nil
	}
	return fmt.Errorf("pool '%s' does not exist", name)
}

// PoolMembers are the guests of a pool, in order, by the text of user.cfg.
func PoolMembers(users, name string) (vmids []uint32) {
	p := user.Parse(users).Pools[name]
	if p == nil {
		return nil
	}
	for _, vmid := range slices.Sorted(maps.Keys(p.VMs)) {
		vmids = append(vmids, uint32(vmid))
	}
	return vmids
}
