// Package sources finds out what has happened to the volumes that a copy was made from.
package sources

import (
	"context"
	"errors"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/guest/replica"
	"etcpve/agents/replication/drives"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// HaveChanged reports whether a volume may have been written since the run that made a copy. It is false
// if an attached volume is lost, because the copy then has the last complete state of the guest.
func HaveChanged(ctx context.Context, g job.Job, store replica.Store, copied replica.Copy) (hasChanged bool) {
	for key, d := range copied.Disks {
		if _, err := g.Catalog.LookUp(ctx, d.Source); err != nil && !strings.HasPrefix(key, "unused") {
			return false
		}
		stamp := volumes.Stamp(g.Catalog, d.Source)
		hasChanged = hasChanged || stamp != "" && !slices.Contains(store.Marks(d.Source, stamp).Clean, copied.State)
	}
	var noted devices
	if store.Load(devicesFile, &noted) != nil || noted.State != copied.State {
		return hasChanged
	}
	for volume, now := range stampsOfDevices(g, copied) {
		hasChanged = hasChanged || !volumes.HasSameData(noted.Stamps[volume], now)
	}
	return hasChanged
}

// devicesFile has, in the store of a stopped guest, the stamps of its block devices when its copy got in sync.
const devicesFile = "devices.json"

type devices struct {
	State  string                   `json:"state"`
	Stamps map[string]replica.Stamp `json:"stamps"` // by volume
}

// NoteDevices lets HaveChanged notice writes to the block devices of a stopped guest.
func NoteDevices(g job.Job, store replica.Store, copied replica.Copy) error {
	stamps := stampsOfDevices(g, copied)
	if len(stamps) == 0 {
		return store.Remove(devicesFile)
	}
	return store.Save(devicesFile, devices{copied.State, stamps})
}

func stampsOfDevices(g job.Job, copied replica.Copy) map[string]replica.Stamp {
	stamps := map[string]replica.Stamp{}
	for _, d := range copied.Disks {
		path, _ := g.Catalog.Path(d.Source) // no path shows no writes
		if stamp := volumes.CopyStamp(path); volumes.IsOfDevice(stamp) {
			stamps[d.Source] = stamp
		}
	}
	return stamps
}

// FindFaults returns, by volume, the sources of a copy that a configuration still names, and that are
// gone or have shrunk. It reads no data.
func FindFaults(ctx context.Context, g job.Job, c *guest.Config, copied replica.Copy) map[string]replica.SourceFault {
	named, faults := job.VolumesIn(c.Kind, c.Main), map[string]replica.SourceFault{}
	for key, d := range copied.Disks {
		if !named[d.Source] || drives.IsCloudInit(d.Source) || d.SourceFault == replica.Truncated {
			continue
		}
		size, err := g.Catalog.LookUp(ctx, d.Source)
		format, _ := g.Catalog.Format(d.Source)
		drive, _ := guest.ParseVolume(c.Kind, key, c.Main.Get(key)) // then nothing explains a smaller size
		listed, isListed := schema.ParseSize(drive.Options["size"])
		isExplained := isListed && drive.Volume == d.Source && listed <= size // as after a rollback
		switch {
		case errors.Is(err, storage.ErrNoVolume) && d.SourceFault == "":
			faults[d.Source] = replica.Lost
		case err == nil && format == "raw" && size < d.Size && !isExplained:
			faults[d.Source] = replica.Truncated
		}
	}
	return faults
}

// RecordFaults notes faults of a guest's volumes with each of their copies. The fault "" says that a lost volume is back.
func RecordFaults(ctx context.Context, g job.Job, faults map[string]replica.SourceFault) error {
	if len(faults) == 0 {
		return nil
	}
	_, err := replica.Update(ctx, g.Tree, g.VMID, func(r *replica.Record) error {
		result := replica.ErrUnchanged
		for _, c := range r.Copies {
			for key, d := range c.Disks {
				if fault, isKnown := faults[d.Source]; isKnown && r.Node == g.Node && d.SourceFault != fault && d.SourceFault != replica.Truncated {
					d.SourceFault, result = fault, nil
					c.Disks[key] = d
				}
			}
		}
		return result
	})
	return err
}
