package kept

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/layout"
)

// guestPath and a VMID are the ACL path of a guest.
const guestPath = "/vms/"

// GuestWith returns the object for the guests with a VMID.
func GuestWith(vmid uint32) Object { return Guest.Named(fmt.Sprint(vmid)) }

// PoolMember returns the entry that puts a guest into a pool.
func PoolMember(pool, vmid string) Entry { return Entry("pool:" + pool + ":" + guestPath + vmid) }

// poolMember is the inverse of PoolMember.
func (e Entry) poolMember() (pool, vmid string, ok bool) {
	rest, isPool := strings.CutPrefix(string(e), "pool:")
	pool, vmid, isGuest := strings.Cut(rest, ":"+guestPath)
	return pool, vmid, isPool && isGuest
}

// GrantsOn reports whether an entry gives rights on a guest, by a role or by a place in a pool.
func (e Entry) GrantsOn(guest Object) bool {
	if _, vmid, ok := e.poolMember(); ok {
		return vmid == guest.Name()
	}
	g, _, _ := e.Grant()
	return g.Path == guestPath+guest.Name() && g.Role != NoAccess
}

// VMID returns the VMID of a guest, and false for any other object.
func (o Object) VMID() (uint32, bool) {
	vmid, ok := layout.ParseVMID(o.Name())
	return vmid, ok && o.Type() == Guest
}

// AnyGuestLine returns the comment by which user.cfg says that its entries for a VMID are meant for
// whichever guest has it.
func AnyGuestLine(guest Object) string { return "# for any guest with VMID " + guest.Name() }

// HeldBack returns the entries that do not count because they were written for earlier guests.
func (r *Records) HeldBack() map[Entry]bool {
	held := map[Entry]bool{}
	for _, one := range r.List {
		if one.Object.Type() != Guest {
			continue
		}
		for _, e := range one.Entries {
			held[e] = true
		}
	}
	return held
}

// ConfirmForGuests lets entries count for the guests that have their VMIDs now, also if they are yet to
// be saved. It leaves the records of other objects alone.
func (r *Records) ConfirmForGuests(entries map[Entry]bool) {
	r.List = slices.DeleteFunc(r.List, func(one *Record) bool {
		if one.Object.Type() != Guest {
			return false
		}
		one.Entries = slices.DeleteFunc(one.Entries, func(e Entry) bool { return entries[e] })
		one.Members = slices.DeleteFunc(one.Members, func(e string) bool { return entries[Entry(e)] })
		return len(one.Members) == 0
	})
}

// ForgetRemoval drops the record of a guest that has returned from a trash entry. Those of other
// guests with its VMID stay.
func (r *Records) ForgetRemoval(vmid uint32, entry string) {
	guest := GuestWith(vmid)
	r.List = slices.DeleteFunc(r.List, func(one *Record) bool { return one.Object == guest && one.Trash == entry })
}
