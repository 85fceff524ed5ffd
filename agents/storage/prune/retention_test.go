package prune

import (
	"testing"
	"time"

	"etcpve/agents/storage"
)

func TestADamagedBackupDisplacesNoIntactOne(t *testing.T) {
	group := []*storage.Candidate{{Created: 5, Damaged: true}, {Created: 4, Damaged: true}, {Created: 3}, {Created: 2}, {Created: 1, Damaged: true}}
	storage.Retention{"keep-last": 1}.Decide(group, time.UTC)
	for i, want := range []storage.Mark{storage.Keep, storage.Remove, storage.Keep, storage.Remove, storage.Remove} {
		if group[i].Mark != want {
			t.Errorf("the backup of second %d has the mark %q, want %q", group[i].Created, group[i].Mark, want)
		}
	}
}
