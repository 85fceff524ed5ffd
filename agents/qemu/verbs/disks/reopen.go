package disks

import (
	"context"
	"errors"

	"etcpve/agents/qemu/live/fleece"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/machine/blockdev"
)

// deadlocks reports whether QEMU would hang at the end of a drive's mirror. Before version 9 it
// does when it closes the replaced node of a drive with an iothread.
func (j Disks) deadlocks(ctx context.Context, key string) (blockdev.Drive, bool, error) {
	r, _, err := j.VM.Record(j.VMID)
	if err != nil {
		return blockdev.Drive{}, false, err
	}
	o, err := r.Config.Options(key, "file")
	if err != nil || !o.Bool("iothread", false) {
		return blockdev.Drive{}, false, err
	}
	var version struct{ QEMU struct{ Major int } }
	err = j.VM.Command(ctx, j.VMID, "query-version", nil, &version)
	return blockdev.Drive{Key: key, Options: o}, version.QEMU.Major < 9, err
}

// reopen switches a drive to its copy without the mirror's help: the guest is paused, the mirror
// ends in sync, and the throttle gets the copy as its child. The caller has the guest's lock, so
// the agent resumes nothing meanwhile.
func (j Disks) reopen(ctx context.Context, drive blockdev.Drive, copied string) (err error) {
	talk := func(ctx context.Context, command string, args map[string]any, result any) error {
		return j.VM.Command(ctx, j.VMID, command, args, result)
	}
	var old string
	err = j.VM.QMP(ctx, j.VMID, func(m *monitor.Monitor) (err error) {
		old, err = j.Format(ctx, m, blockdev.TopName(drive.Key), drive.Options["file"])
		return err
	})
	if err != nil {
		return err
	}
	status, err := j.VM.Status(ctx, j.VMID)
	if err != nil {
		return err
	}
	if status == "running" {
		if err := talk(ctx, "stop", nil, nil); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, talk(context.WithoutCancel(ctx), "cont", nil, nil)) }()
	}
	if err := j.conclude(ctx, copied, "block-job-cancel", "device"); err != nil {
		return err
	}
	// An empty image on top keeps the old node open until blockdev-del, which closes it safely.
	// QEMU may abort if it is added while the mirror runs.
	holder := copied + "-old"
	if err := (fleece.Moment{Talk: talk, Dir: j.VM.RunDir}).Layer(ctx, holder, old, 512); err != nil {
		return err
	}
	throttle := blockdev.Stack(drive, blockdev.Volume{})
	throttle["file"] = copied
	if err := talk(ctx, "blockdev-reopen", map[string]any{"options": []any{throttle}}, nil); err != nil {
		return err
	}
	return talk(ctx, "blockdev-del", map[string]any{"node-name": holder}, nil)
}
