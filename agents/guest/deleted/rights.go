package deleted

import (
	"fmt"
	"slices"

	guestmethods "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/rules/quota"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/view"
)

// auditNeeds and changeNeeds reach the entries of all users. Rights on a VMID alone do not suffice, as
// they may have been granted for the next guest.
func auditNeeds() []method.Need {
	return append(method.On("/", "Sys.Audit"), method.On("/vms", "VM.Audit")...)
}

func changeNeeds(vmid uint32) []method.Need {
	return slices.Concat(method.On("/", "Sys.Modify"), method.On("/vms", "VM.Allocate"), method.On(fmt.Sprint("/vms/", vmid), "VM.Allocate"))
}

func mayAll(c *method.Call, needs []method.Need) error {
	for _, need := range needs {
		if err := c.May(need); err != nil {
			return err
		}
	}
	return nil
}

// managesPool reports whether a request names a pool on which the caller has VM.Allocate. Such a request
// reaches only the entries that count toward that pool's quota.
func managesPool(c *method.Call) bool {
	return c.Values["pool"] != "" && c.Can("/pool/"+c.Values["pool"], "VM.Allocate")
}

// authorizeList lets everybody ask without a pool: the list has at least what they have removed.
func authorizeList(c *method.Call) error {
	if c.Values["pool"] == "" || managesPool(c) {
		return nil
	}
	return mayAll(c, auditNeeds())
}

func (d Domain) authorizeChange(c *method.Call) error {
	refusal := mayAll(c, changeNeeds(guestmethods.VMIDOf(c, "vmid")))
	if refusal == nil || managesPool(c) {
		return nil
	}
	bin := trash.Of(view.Of(d.Storages.Tree))
	if e, err := d.chosen(bin, c); err == nil && isRemovedBy(c, bin, e) {
		return nil
	}
	return refusal // which does not tell whether there is such an entry
}

// isRemovedBy reports whether the caller has removed an entry's guest or volume, and has not lost the right to it since.
// A permission on the guest itself has gone to the trash with it.
func isRemovedBy(c *method.Call, bin trash.Bin, e trash.Entry) bool {
	if !bin.IsRemover(e, c.Caller.String()) {
		return false
	}
	path := fmt.Sprint("/vms/", e.VMID)
	if e.Reason == trash.VolumeRemoved {
		return c.Can(path, "VM.Config.Disk")
	}
	return c.Can(path, "VM.Allocate") || e.Pool() != "" && c.Can("/pool/"+e.Pool(), "VM.Allocate") || e.Grants(c.Caller.User, bin.View)
}

// isChargedTo reports whether an entry is going to expire, and all its volumes count toward a pool's quota
// until then. The entry of a deleted file is kept until an administrator decides.
func isChargedTo(v *view.View, e trash.Entry, pool string) bool {
	ledger, err := view.Parsed(v, quota.LedgerPath(e.VMID), quota.ParseLedger)
	if _, expires := e.Expires(1); err != nil || !expires {
		return false
	}
	disks := slices.DeleteFunc(slices.Clone(e.Volumes), guest.IsCloudInit)
	return len(disks) > 0 && !slices.ContainsFunc(disks, func(volume string) bool { return ledger.Volumes[volume].Pool != pool })
}
