package gitops

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/tx"
	"etcpve/agents/treesync"
	"etcpve/cfs/layout/pvefs"
)

// identitiesFile says which guests the files of the applied commit describe.
const identitiesFile = privateDir + "/identities"

var identitiesRecord = pvefs.Record[treesync.Identities]{Name: identitiesFile, Format: 1, Remedy: "remove the file to have it written again"}

func (r *round) readIdentities() (treesync.Identities, error) {
	if !r.state.HasIdentities || r.state.Commit == "" {
		return treesync.Identities{}, nil
	}
	return identitiesRecord.Read(r.Tree)
}

// learnIdentities remembers the guests of the applied commit that have none yet, such as those that it has just created.
func (r *round) learnIdentities(ctx context.Context) error {
	files, err := r.appliedFiles(ctx)
	if err != nil || files == nil || r.planOnly {
		return nil // handleDrift reports the error
	}
	learned, err := r.identities.Learn(r.Tree, files, func(vmid uint32) (string, error) {
		if err := inventory.Update(ctx, r.Tree, vmid, func(*inventory.Record) {}); err != nil {
			return "", err
		}
		record, err := inventory.Load(r.Tree, vmid)
		return record.ID(), err
	})
	if err == nil && !bytes.Equal(identitiesRecord.Encode(learned), identitiesRecord.Encode(r.identities)) {
		r.identities = learned
		err = r.commit(ctx, nil, r.state.revision, r.applied, tx.Options{Author: agentAuthor, Message: "Remember the guests (git " + short(r.state.Commit) + ")"})
	}
	if err != nil && !errors.Is(err, tx.ErrConflict) { // after a conflict the next round tries again
		return fmt.Errorf("cannot remember the guests of the repository: %w", err)
	}
	return nil
}
