package replication

import (
	"context"
	"testing"

	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
)

func TestAContainerIsFrozenUnlessItsJobSkipsThatAndItsStorageHasSnapshots(t *testing.T) {
	for _, c := range []struct {
		access               access
		noFreeze, wantFrozen bool
	}{{snapshotted, false, true}, {snapshotted, true, false}, {spooled, true, true}} {
		isFrozen, isTaken := false, false
		s := &source{job: Job{Job: replica.Job{NoFreeze: c.noFreeze}}, say: t.Logf, volumes: map[string]*volume{"a:b": {access: c.access, isOpen: true}},
			kind: Kind{
				Freeze:  func(context.Context, job.Job, []string, func() error) error { isFrozen = true; return nil },
				Release: func(context.Context, job.Job) error { return nil },
			}}
		err := s.atOneMoment(t.Context(), func() error { isTaken = true; return nil })
		if err != nil || isFrozen != c.wantFrozen || isTaken == c.wantFrozen {
			t.Errorf("%+v: frozen: %v, snapshot taken without a freeze: %v, error: %v", c, isFrozen, isTaken, err)
		}
	}
}
