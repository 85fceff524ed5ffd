package tracker

import (
	"context"
	"maps"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/inventory"
)

// HasSize reports whether the volume of a drive is known to be as large as its size= already.
func (t Tracker) HasSize(ctx context.Context, drive inventory.Mention) bool {
	bytes, found, _ := t.lookUp(ctx, drive.Volume, sizeWait) // the task says what is wrong
	return found && bytes >= drive.Size
}

// Conclude records the result of a request: why it has failed, or else the new size of the drive
// that was grown, if there is one.
func (t Tracker) Conclude(ctx context.Context, vmid uint32, grown inventory.Mention, request inventory.Failure, result error) error {
	bytes := grown.Size
	if result == nil && grown.Volume != "" {
		if has, found, _ := t.lookUp(ctx, grown.Volume, sizeWait); found { // storages round up
			bytes = has
		}
	}
	return t.Files.WithLock(ctx, vmid, func(held conf.Files) error {
		if _, err := held.Read(ctx, held.Path(vmid)); err != nil {
			return job.Gone(err)
		}
		return inventory.Update(ctx, t.Files.Tree, vmid, func(r *inventory.Record) {
			again := maps.Equal(r.Failure.Lines, request.Lines)
			if result != nil {
				f := request
				f.Reason, f.Time, f.Tries = result.Error(), time.Now().Unix(), 1
				if again && r.Failure.Files == f.Files {
					f.Tries += r.Failure.Tries
				}
				r.Failure = f
				return
			}
			if again {
				r.Failure = inventory.Failure{}
			}
			if v, known := r.Volumes[grown.Volume]; known {
				v.Listed, v.Bytes = grown.Size, bytes
				r.Volumes[grown.Volume] = v
			}
		})
	})
}
