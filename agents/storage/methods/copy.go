package methods

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/transfer"
)

// Parameters of a task that copies a volume.
const keyTarget, keyTargetNode = "target", "target_node"

// copy has a volume copied. A target without a storage is on that of the source.
func (d domain) copy(ctx context.Context, c *method.Call) (any, error) {
	source, err := name(c)
	if err != nil {
		return nil, err
	}
	at, err := d.Locate(source)
	if err != nil {
		return nil, err
	}
	target := c.Values[keyTarget]
	if !strings.Contains(target, ":") {
		target = at.ID.Storage + ":" + target
	}
	return task.Asking{Tree: d.Tree, Node: d.Node, Line: c.Line}.Answer(ctx, task.Request{Type: copyTask, User: c.Caller.String(),
		Params: map[string]string{storage.KeyVolume: source, keyTarget: target, keyTargetNode: c.Values[keyTargetNode]}})
}

// runCopy copies a volume. An upload is a task of the same type, without a target.
func (d domain) runCopy(ctx context.Context, r task.Request, log *task.Log) error {
	source, target, node := r.Params[storage.KeyVolume], r.Params[keyTarget], r.Params[keyTargetNode]
	if target == "" {
		return d.take(ctx, r, log)
	}
	if err := d.ActivateVolumes(ctx, "", source); err != nil {
		return err
	}
	log.Printf("copying '%s' to '%s' on node '%s'", source, target, cmp.Or(node, d.Node))
	if node != "" && node != d.Node && node != "localhost" {
		return transfer.Send(ctx, d.Catalog, source, node, target)
	}
	to, err := d.Locate(target)
	if err != nil {
		return err
	}
	if to.Volume.Content != storage.Images {
		return fmt.Errorf("'%s' is not a valid name for a disk image", target)
	}
	_, err = d.Copy(ctx, storage.Copying{From: source, To: to.ID.Storage, VMID: to.Volume.VMID, Name: to.Volume.File, Format: to.Volume.Format, Meter: log.Meter(""), InUse: true})
	return err
}
