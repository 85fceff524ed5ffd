package replication

import (
	"context"
	"io"
	"math"
	"os"
	"path/filepath"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/blocks"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/volumes"
	"etcpve/cfs/layout/pvefs"
)

// suspendJournals keeps the journals of a run that the source has broken off, for its next run.
func (s *session) suspendJournals() {
	p, err := s.loadPending()
	if err != nil || !s.resumes || p.State != "" || len(p.Journals) == 0 {
		return
	}
	if p.State = s.base; s.store().Save(resumeFile, p) == nil {
		_ = s.store().Remove(pendingFile) // if it stays, the journals are deleted, and the next run begins anew
	}
}

// resumeJournals continues the suspended journals that fit this run, and deletes the others.
func (s *session) resumeJournals() error {
	var old pending
	if s.store().Load(resumeFile, &old) != nil {
		return s.dropSuspended(nil)
	}
	resumed := map[string]journal{}
	for _, at := range s.slots {
		j := old.Journals[at.Placement.Volume]
		info, err := os.Stat(j.Path)
		isSameDrive := j.Source == at.Offer.Volume && filepath.Base(j.Path) == at.journalName() // else another slot may use the file
		fits := isSameDrive && at.complete && old.State == s.base && j.Size == at.Size
		if err == nil && s.resumes && fits && info.Size() <= 2*at.Size { // it grows with each interruption
			resumed[at.Placement.Volume], at.Resumed = j, true
		}
	}
	if err := s.dropSuspended(resumed); err != nil || len(resumed) == 0 {
		return err
	}
	return s.savePending(pending{Journals: resumed})
}

// dropSuspended deletes the suspended journals, except for those of some volumes.
func (k *keeper) dropSuspended(except map[string]journal) error {
	var old pending
	_ = k.store().Load(resumeFile, &old) // the next run overwrites the journals of a damaged list
	for volume, j := range old.Journals {
		if _, stays := except[volume]; stays {
			continue
		}
		if err := pvefs.IgnoreMissing(os.Remove(j.Path)); err != nil {
			return err
		}
	}
	return k.store().Remove(resumeFile)
}

// sendReceipts tells the source what the resumed journal of a volume has.
func (s *session) sendReceipts(ctx context.Context, at *slot) error {
	p, err := s.loadPending()
	if err != nil {
		return err
	}
	return s.sendStream(ctx, at, func(to io.Writer) error {
		err := p.Journals[at.Placement.Volume].play(blocks.Receipts{To: to})
		s.resumes = s.resumes && err == nil
		return err
	})
}

// fetchReceipts learns what the target has from an interrupted run. The hashes of the copy do not
// include that, so those blocks count as different.
func (s *source) fetchReceipts(v *volume) (err error) {
	if v.received, err = volumes.TempFile(string(s.store)); err != nil {
		return err
	}
	s.say("resuming the interrupted transfer of '%s'", v.drive.Volume)
	return s.link.Download(protocol.Request{Ask: protocol.AskReceipts, Key: v.drive.Key}, math.MaxInt64, func(from io.Reader) error {
		return blocks.Received{Hashes: v.received}.Load(from, v.size, func(offset, length int64) error {
			if v.hashes == nil {
				return nil
			}
			return blocks.Filter{Hashes: v.hashes}.Forget(offset, length)
		})
	})
}

// unreceived passes on what the resumed journal of a volume lacks.
func (v *volume) unreceived(to replica.Sink) replica.Sink {
	if v.received == nil {
		return to
	}
	return blocks.Received{Hashes: v.received}.Skip(to)
}
