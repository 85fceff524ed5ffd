package files

import (
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/rights"
	"etcpve/cfs/layout"
)

// filesOf returns the files about a guest.
func filesOf(g layout.Guest) [3]string {
	return [3]string{g.Path(), layout.PowerPath(g.VMID), layout.FirewallPath(g.VMID)}
}

// guestClasses sorts guests by kind and by whether they are in a pool. A user has the same
// rights on all guests of a class, except for those that access control lists name for that
// user. So the work is the sum of users, guests and list entries, not a product.
type guestClasses struct {
	byVMID  map[uint32]layout.Guest
	members [][]layout.Guest
}

func classify(guests []layout.Guest, inPool func(vmid uint32) bool) guestClasses {
	type key struct {
		kind   layout.Kind
		pooled bool
	}
	all, numbers := guestClasses{byVMID: map[uint32]layout.Guest{}}, map[key]int{}
	for _, g := range guests {
		k := key{g.Kind, inPool(g.VMID)}
		if _, known := numbers[k]; !known {
			numbers[k] = len(all.members)
			all.members = append(all.members, nil)
		}
		all.byVMID[g.VMID], all.members[numbers[k]] = g, append(all.members[numbers[k]], g)
	}
	return all
}

// paths returns the classes of files: three for each class of guests, as in filesOf.
func (all guestClasses) paths() (classes [][]string) {
	for _, members := range all.members {
		var paths [3][]string
		for _, g := range members {
			for i, path := range filesOf(g) {
				paths[i] = append(paths[i], path)
			}
		}
		classes = append(classes, paths[:]...)
	}
	return classes
}

// addGuests adds the files of guests to what a caller may use.
func (d domain) addGuests(u *rights.Users, c *method.Call, all guestClasses, named map[uint32]bool) {
	access := func(path string) (read, write bool) {
		read = d.mayRead(c, path, "") == nil
		return read, read && d.mayEdit(c, path, "") == nil
	}
	for class, members := range all.members {
		example := slices.IndexFunc(members, func(g layout.Guest) bool { return !named[g.VMID] })
		if example < 0 {
			continue
		}
		for i, path := range filesOf(members[example]) {
			read, write := access(path)
			u.ReadClasses = appendIf(read, u.ReadClasses, 3*class+i)
			u.WriteClasses = appendIf(write, u.WriteClasses, 3*class+i)
		}
	}
	for vmid := range named {
		g, exists := all.byVMID[vmid]
		if !exists {
			continue
		}
		for _, path := range filesOf(g) {
			read, write := access(path)
			u.Except = appendIf(len(u.ReadClasses) > 0, u.Except, path)
			u.Read, u.Write = appendIf(read, u.Read, path), appendIf(write, u.Write, path)
		}
	}
}

func appendIf[T any](condition bool, list []T, item T) []T {
	if condition {
		return append(list, item)
	}
	return list
}
