package storage

import (
	"context"
	"strconv"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/task"
)

// Types of tasks about volumes. Proxmox VE creates volumes without one.
const (
	AllocTask = "imgalloc"
	FreeTask  = "imgdel"
)

// Parameters of tasks about volumes.
const (
	KeyVolume = "volume" // the volume ID; a task that creates one notes it
	KeyName   = "name"
	KeyFormat = "format"
	KeyBytes  = "bytes"
	KeyOwner  = "vmid"
	KeyPlace  = "storage"
)

// AllocUnattached is Alloc for a volume that the operator will write into a guest's file.
func (c Catalog) AllocUnattached(ctx context.Context, id string, r Request) (ID, error) {
	made, err := c.Alloc(ctx, id, r)
	if err == nil {
		_ = inventory.NoteNewVolume(ctx, c.Tree, r.VMID, made.String()) // else a save that names it gets a warning
	}
	return made, err
}

// Handlers do the tasks about volumes.
func (c Catalog) Handlers() map[string]task.Handler {
	return map[string]task.Handler{
		AllocTask: func(ctx context.Context, r task.Request, log *task.Log) error {
			owner, err := strconv.ParseUint(r.Params[KeyOwner], 10, 32)
			if err != nil {
				return err
			}
			bytes, err := strconv.ParseInt(r.Params[KeyBytes], 10, 64)
			if err != nil {
				return err
			}
			id, err := c.AllocUnattached(ctx, r.Params[KeyPlace], Request{VMID: uint32(owner), Name: r.Params[KeyName], Format: r.Params[KeyFormat], Bytes: bytes, Printf: log.Printf})
			if err != nil {
				return err
			}
			log.Printf("successfully created '%s'", id)
			return log.Keep(KeyVolume, id.String())
		},
		FreeTask: func(ctx context.Context, r task.Request, log *task.Log) error {
			if err := c.Remove(ctx, r.Params[KeyVolume], r.User); err != nil {
				return err
			}
			log.Printf("Removed volume '%s'", r.Params[KeyVolume])
			return nil
		},
	}
}
