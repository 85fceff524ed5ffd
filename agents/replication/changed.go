package replication

import (
	"context"
	"slices"
	"strings"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/volumes"
)

// sourcesHaveChanged reports whether a volume may have been written since the run that made a copy. It is false
// if an attached volume is lost, because the copy then has the last complete state of the guest.
func sourcesHaveChanged(ctx context.Context, g job.Job, store replica.Store, copied replica.Copy) (hasChanged bool) {
	for key, d := range copied.Disks {
		if _, err := g.Catalog.LookUp(ctx, d.Source); err != nil && !strings.HasPrefix(key, "unused") {
			return false
		}
		stamp := volumes.Stamp(g.Catalog, d.Source)
		hasChanged = hasChanged || stamp != "" && !slices.Contains(store.Marks(d.Source, stamp).Clean, copied.State)
	}
	var noted deviceStamps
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

type deviceStamps struct {
	State  string                   `json:"state"`
	Stamps map[string]replica.Stamp `json:"stamps"` // by volume
}

// noteDevices lets sourcesHaveChanged notice writes to the block devices of a stopped guest.
func noteDevices(g job.Job, store replica.Store, copied replica.Copy) error {
	stamps := stampsOfDevices(g, copied)
	if len(stamps) == 0 {
		return store.Remove(devicesFile)
	}
	return store.Save(devicesFile, deviceStamps{copied.State, stamps})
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
