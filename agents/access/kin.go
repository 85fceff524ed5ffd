package access

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// Kin tells which users and guests the access control lists do not tell apart, so that the rights
// of thousands of users on thousands of guests need not be looked up for every pair.
type Kin struct {
	rules  Rules
	named  map[string]bool     // users with lists of their own
	groups map[string][]string // of each user, those that lists name
	guests map[string][]uint32 // by user or @group: named on the guest or on its pool
}

// Kin looks through the access control lists.
func (r Rules) Kin() Kin {
	k := Kin{r, map[string]bool{}, map[string][]string{}, map[string][]uint32{}}
	inPool := map[string][]uint32{} // nested pools included
	for vmid, pool := range r.VMs {
		for ; pool != ""; pool, _ = layout.Split(pool) {
			inPool["/pool/"+pool] = append(inPool["/pool/"+pool], uint32(vmid))
		}
	}
	for path, pools := range r.deletedPools {
		if vmid, ok := layout.ParseVMID(strings.TrimPrefix(path, "/vms/")); ok {
			for _, pool := range pools {
				inPool["/pool/"+pool] = append(inPool["/pool/"+pool], vmid)
			}
		}
	}
	k.add(r.Config, inPool)
	if r.limit != nil {
		k.add(r.limit, inPool)
	}
	return k
}

// add notes whom the access control lists of a configuration name, and on which guests.
func (k Kin) add(r *user.Config, inPool map[string][]uint32) {
	listed := map[string]bool{}
	var walk func(path string, n *user.Node)
	walk = func(path string, n *user.Node) {
		guests := inPool[path]
		if vmid, ok := layout.ParseVMID(strings.TrimPrefix(path, "/vms/")); ok {
			guests = []uint32{vmid}
		}
		for name := range n.Users {
			k.named[name] = true
			k.guests[name] = append(k.guests[name], guests...)
		}
		for group := range n.Groups {
			listed[group] = true
			k.guests["@"+group] = append(k.guests["@"+group], guests...)
		}
		for name, child := range n.Children {
			walk(path+"/"+name, child)
		}
	}
	walk("", r.ACL)
	for _, group := range slices.Sorted(maps.Keys(listed)) {
		if g := r.Groups[group]; g != nil {
			for name := range g.Users {
				k.groups[name] = append(k.groups[name], group)
			}
		}
	}
}

// User returns what users with the same rights have in common. Names of users hold an @, those
// of groups none.
func (k Kin) User(name string) string {
	if k.named[name] || name == user.Root {
		return name
	}
	return strings.Join(k.groups[name], " ")
}

// NamedGuests returns the guests on which, or on whose pools, a list names a user or one of the
// user's groups. The user's rights on any other guest depend only on InPool.
func (k Kin) NamedGuests(name string) map[uint32]bool {
	all := map[uint32]bool{}
	for _, vmid := range k.guests[name] {
		all[vmid] = true
	}
	for _, group := range k.groups[name] {
		for _, vmid := range k.guests["@"+group] {
			all[vmid] = true
		}
	}
	return all
}

// InPool reports whether a guest is in a pool.
func (k Kin) InPool(vmid uint32) bool { return k.rules.VMs[int(vmid)] != "" }
