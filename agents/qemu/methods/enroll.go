package methods

import (
	"context"

	"etcpve/agents/guest/job"
	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/qemu/verbs"
	"etcpve/agents/qemu/verbs/provision"
	"etcpve/cfs/format/guest"
)

func (d domain) enrollMethod() method.Method {
	return method.Method{At: "POST /etcpve/nodes/{node}/qemu/{vmid}/enroll-efi-keys", Tool: "qm enroll-efi-keys <vmid>",
		Needs: method.On("/vms/{vmid}", "VM.Config.Disk"), Do: d.Task("", guests.Unlocked, by(verbs.Enroll)),
		Text: "Enroll Microsoft's 2023 Secure Boot certificates on the EFI disk of a stopped VM. The disk must have pre-enrolled-keys set. Only the certificates available on this node are enrolled; the task log names the missing ones."}
}

func previewEnroll(ctx context.Context, j job.Job, c *guest.Config) error {
	_, err := provision.CheckEnroll(ctx, j, c)
	return err
}
