package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/backend"
)

// mostBroken is how many damaged copies of a chunk are kept.
const mostBroken = 10

func broken(path string, n int) string { return fmt.Sprintf("%s.%d.bad", path, n) }

// Proof begins a verification, which logs all damage with say.
func (s Store) Proof(say func(format string, args ...any)) datastore.Proof {
	return &backend.Verifier{Store: s, Say: say, Amend: s.amend, SetAside: s.setAside}
}

// setAside renames a damaged chunk.
func (s Store) setAside(_ context.Context, digest datastore.Digest, _ []byte) error {
	path := s.chunk(digest)
	for n := range mostBroken {
		if _, err := os.Lstat(broken(path, n)); errors.Is(err, fs.ErrNotExist) {
			return os.Rename(path, broken(path, n))
		}
	}
	return nil
}
