package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/firmware"
	"etcpve/agents/qemu/prepare/firmware/mscert"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

var (
	_ job.Driver = Node{}
	_ job.Maker  = Node{}
)

// Start lets a VM run.
func (p Node) Start(ctx context.Context, vmid uint32) error {
	if err := p.Become(ctx, vmid, power.Running, p.StartTimeout(vmid), "running"); err != nil {
		return power.StartError{Cause: err}
	}
	return nil
}

// Become writes the power file of a VM and waits until it is as wanted.
func (p Node) Become(ctx context.Context, vmid uint32, s power.State, limit time.Duration, wanted string) error {
	before, _, _ := p.Record(vmid) // without one, any process is new
	since, err := p.Begin(ctx, vmid, s)
	if err != nil {
		return err
	}
	if wanted == "running" {
		err = p.AwaitStart(ctx, vmid, since, limit)
	} else {
		err = p.Await(ctx, vmid, since, limit, func(status string) bool { return status == wanted })
	}
	if after, _, _ := p.Record(vmid); err == nil && s == power.Running && after.Process != before.Process {
		p.LogWarnings(vmid)
	}
	return err
}

// LogWarnings tells the task about the warnings of a VM that it has started.
// The task's status stays OK, because clients take any other for a failed start.
func (p Node) LogWarnings(vmid uint32) {
	r, _, err := p.Record(vmid)
	if err != nil || p.taskLog == nil {
		return
	}
	for _, warning := range r.AllWarnings() {
		p.taskLog.Printf("warning: %s", warning)
	}
}

// Freeze stops writing in a guest that has an agent, or lets it go on.
func (p Node) Freeze(ctx context.Context, vmid uint32, thaw bool) error {
	r, _, err := p.Record(vmid)
	if err != nil || !agentchannel.Freezes(r.Config["agent"]) {
		return err
	}
	socket := cmdline.RunFile(p.RunDir, vmid, "qga")
	if !thaw {
		return agentchannel.Freeze(ctx, socket)
	}
	return agentchannel.Thaw(ctx, socket, func() bool { return host.Proc.Alive(r.Process) })
}

// Devices are the volumes that a running QEMU has open, by their keys.
func (p Node) Devices(ctx context.Context, vmid uint32) (map[string]string, error) {
	r, _, err := p.Record(vmid)
	if err != nil {
		return nil, err
	}
	if running, err := p.Running(ctx, vmid); err != nil || !running {
		return nil, err
	}
	devices := map[string]string{}
	for _, v := range r.Config.Volumes() {
		if !r.Config.IsIdle(v.Key) && v.Bus != "tpmstate" { // which the TPM has
			devices[v.Key] = v.Volume
		}
	}
	return devices, nil
}

// Sizes of volumes whose content has one, in bytes.
const (
	cloudInitSize = int64(4) << 20
	tpmStateSize  = int64(4) << 20
	efiVars4m     = int64(528) << 10
	efiVars2m     = int64(128) << 10
)

// ContentSize returns the size of an EFI disk's variable store, and 0 for other drives.
func (Node) ContentSize(v guest.Volume) int64 {
	switch {
	case v.Bus != "efidisk":
		return 0
	case v.Options["efitype"] == "4m":
		return efiVars4m
	}
	return efiVars2m
}

// Make makes the volumes of EFI disks, TPMs and cloud-init drives.
func (p Node) Make(ctx context.Context, j job.Job, vmid uint32, w *job.Wish) (bool, error) {
	if storageID, asks := strings.CutSuffix(w.Volume.Volume, ":cloudinit"); asks {
		err := AllocateCloudInit(ctx, j, vmid, w, storageID)
		if err == nil {
			j.Log.Printf("%s: successfully created disk '%s'", w.Key, w.String())
		}
		return true, err
	}
	storageID, _, isNew := guest.NewVolume(w.Volume.Volume)
	if isNew && w.Bus == "efidisk" {
		completeEFIOptions(w.Options)
	}
	r := storage.Request{Format: w.Options["format"], Bytes: p.ContentSize(w.Volume)}
	switch {
	case !isNew:
		return false, nil
	case w.Bus == "tpmstate":
		r.Bytes = tpmStateSize
		if j.NeedsRaw(w.Volume) {
			r.Format = "raw"
			j.Log.Printf("%s: the TPM state is raw, because some nodes run an older release", w.Key)
		}
	case w.Bus != "efidisk":
		return false, nil
	}
	return true, j.Allocate(ctx, vmid, w, storageID, r)
}

// completeEFIOptions says in the options of a new EFI disk what its first start will put into it.
func completeEFIOptions(o map[string]string) {
	if o["efitype"] == "" && firmware.Installed("").OnlyLarge() {
		o["efitype"] = "4m"
	}
	hasKeys := o["efitype"] == "4m" && schema.IsTrue(o["pre-enrolled-keys"], false)
	if hasKeys && o["ms-cert"] == "" && mscert.Available(mscert.Places()) == mscert.Newest {
		o["ms-cert"] = mscert.Newest
	}
}

// AllocateCloudInit makes the volume for what cloud-init reads. One that is there
// still, as QEMU had it open when its drive was taken away, is used again.
func AllocateCloudInit(ctx context.Context, j job.Job, vmid uint32, w *job.Wish, storageID string) error {
	made, err := cloudInitOn(ctx, j, storageID, vmid, w.Options["format"])
	if err != nil {
		return err
	}
	w.Volume.Volume = made
	w.Options["media"] = "cdrom"
	delete(w.Options, "format")
	delete(w.Options, "size")
	return nil
}

func cloudInitOn(ctx context.Context, j job.Job, storageID string, vmid uint32, format string) (string, error) {
	_, plugin, err := j.Catalog.Find(storageID)
	if err != nil {
		return "", err
	}
	there, err := j.Catalog.List(ctx, storageID, storage.Images, vmid)
	if err != nil {
		return "", err
	}
	for _, i := range there {
		if volume := storageID + ":" + i.Name; (guest.Volume{Volume: volume}).IsCloudInit() {
			if has, err := j.Catalog.Format(volume); format == "" || err == nil && has == format {
				return volume, nil
			}
		}
	}
	r := storage.Request{VMID: vmid, Format: cmp.Or(format, "raw"), Name: fmt.Sprintf("vm-%d-cloudinit", vmid), Bytes: cloudInitSize}
	if _, err := plugin.Parse(fmt.Sprintf("%d/%s.qcow2", vmid, r.Name)); err == nil { // the storage keeps files
		r.Format = cmp.Or(format, "qcow2")
		r.Name += "." + r.Format
	}
	return j.Alloc(ctx, storageID, r)
}
