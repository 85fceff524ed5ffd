package files

import (
	"slices"

	"etcpve/agents/files/actions"
	"etcpve/agents/kit/guests/history"
	"etcpve/agents/kit/method"
	"etcpve/cfs/layout/pvefs"
)

// A horizon hides earlier guests with the same VMID from a caller other than root. It serves
// one request.
type horizon struct {
	tree  pvefs.Tree
	call  *method.Call
	known map[uint32]history.Lifetime
}

func (d domain) horizonOf(c *method.Call) horizon {
	return horizon{d.Tree, c, map[uint32]history.Lifetime{}}
}

// lifetime returns that of the guest a file is about; it is zero if nothing is hidden.
func (h horizon) lifetime(name string) (l history.Lifetime, err error) {
	vmid, ok := actions.GuestOf(name)
	if !ok || h.call.Root() || h.call.Shell() {
		return l, nil
	}
	if l, ok = h.known[vmid]; !ok {
		if l, err = history.GuestLifetime(h.tree, vmid); err != nil {
			return l, err
		}
		h.known[vmid] = l
	}
	return l, nil
}

// hidesAll reports whether a guest is destroyed and the caller's rights are on its VMID alone:
// those may have been granted for the next guest.
func (h horizon) hidesAll(l history.Lifetime) bool {
	return l.Destroyed != 0 && !h.call.Can("/vms", "VM.Audit")
}

// visible returns the versions of a file that the caller may know of.
func (h horizon) visible(name string, all []history.Version) ([]history.Version, error) {
	l, err := h.lifetime(name)
	if err != nil || h.hidesAll(l) {
		return nil, err
	}
	return slices.DeleteFunc(all, func(v history.Version) bool { return v.Index < l.Created.Index }), nil
}

// showsEvent reports whether the caller may know of a commit to a file.
func (h horizon) showsEvent(name string, index uint64) bool {
	l, err := h.lifetime(name)
	return err == nil && index >= l.Created.Index && (!h.hidesAll(l) || index >= l.Destroyed)
}

// showsRefusal reports whether the caller may know of a save that was refused at a time.
func (h horizon) showsRefusal(name string, at int64) bool {
	l, err := h.lifetime(name)
	return err == nil && at >= l.Created.Time && !h.hidesAll(l)
}
