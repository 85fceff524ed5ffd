package methods

import "etcpve/agents/kit/method"

// rescanning is the method that brings a guest's file up to date with its storages. It finds volumes on
// all of them and has backups accept lost data, so the right to change the guest's disks is not enough.
func (d Domain) rescanning() method.Method {
	return method.Method{At: "POST /etcpve/nodes/{node}/{kind}/{vmid}/rescan", Text: "Update the sizes of a guest's disks, and add its unreferenced volumes as unused disks.",
		Needs: append(method.On("/vms/{vmid}", "VM.Config.Disk"), method.On("/storage", "Datastore.Allocate")...), Do: d.Task("rescan", Unlocked)}
}
