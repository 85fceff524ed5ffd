package gitops

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/tx"
	"etcpve/agents/treesync"
)

// identitiesFile says which guests the files of the applied commit describe.
const identitiesFile = privateDir + "/identities"

// identitiesFormat is the number of that file's format.
const identitiesFormat = 1

type storedIdentities struct {
	Format int `json:"format"`
	treesync.Identities
}

func encodeIdentities(ids treesync.Identities) []byte {
	text, _ := json.Marshal(storedIdentities{identitiesFormat, ids}) // strings and numbers always encode
	return append(text, '\n')
}

func (r *round) readIdentities() (treesync.Identities, error) {
	var stored storedIdentities
	text, err := r.readFile(identitiesFile)
	if err != nil || len(text) == 0 || !r.state.HasIdentities || r.state.Commit == "" {
		return stored.Identities, err
	}
	if err := json.Unmarshal(text, &stored); err != nil {
		return stored.Identities, fmt.Errorf("%s: %w; remove the file to have it written again", identitiesFile, err)
	}
	if stored.Format != identitiesFormat {
		return stored.Identities, fmt.Errorf("%s has format %d, and this version reads format %d", identitiesFile, stored.Format, identitiesFormat)
	}
	return stored.Identities, nil
}

// learnIdentities remembers the guests of the applied commit that have none yet, such as those that it has just created.
func (r *round) learnIdentities(ctx context.Context) error {
	files, err := r.appliedFiles(ctx)
	if err != nil || files == nil || r.planOnly {
		return nil // handleDrift reports the error
	}
	learned, err := r.identities.Learn(os.DirFS(r.Tree), files, func(vmid uint32) (string, error) {
		if err := inventory.Update(ctx, r.Tree, vmid, func(*inventory.Record) {}); err != nil {
			return "", err
		}
		record, err := inventory.Load(r.Tree, vmid)
		return record.ID(), err
	})
	if err == nil && !bytes.Equal(encodeIdentities(learned), encodeIdentities(r.identities)) {
		r.identities = learned
		err = r.commit(ctx, nil, r.state.revision, r.applied, tx.Options{Author: agentAuthor, Message: "Remember the guests (git " + short(r.state.Commit) + ")"})
	}
	if err != nil && !errors.Is(err, tx.ErrConflict) { // after a conflict the next round tries again
		return fmt.Errorf("cannot remember the guests of the repository: %w", err)
	}
	return nil
}
