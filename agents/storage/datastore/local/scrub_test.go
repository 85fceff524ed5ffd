package local

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/datastoretest"
	"etcpve/agents/storage/datastore/index"
)

// damage overwrites some bytes of a chunk, and leaves its size.
func (s Store) damage(t *testing.T, content []byte) {
	t.Helper()
	path := s.chunk(digest(content))
	data, err := os.ReadFile(path)
	if err == nil {
		copy(data[len(data)/2:], "rotten")
		err = os.WriteFile(path, data, fileMode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestNoBackupReusesAChunkThatAScrubHasFoundDamaged(t *testing.T) {
	s := create(t)
	disk := datastoretest.Random(1, 2*index.ChunkSize)
	backup(t, s, snapshot, disk)
	if err := s.Scrub(t.Context(), time.Now(), t.Logf); err != nil {
		t.Fatalf("an intact datastore: %v", err)
	}
	s.damage(t, disk[:index.ChunkSize])
	if err := s.Scrub(t.Context(), time.Now(), t.Logf); err == nil {
		t.Error("the scrub of a damaged chunk has succeeded")
	}
	if all, err := s.Snapshots(t.Context(), "", ""); err != nil || len(all) != 1 || all[0].Verified != datastore.Failed {
		t.Errorf("got %+v, %v; want one backup that is marked as failed", all, err)
	}
	next := snapshot
	next.Time = next.Time.Add(time.Hour)
	backup(t, s, next, disk)
	if sound, err := s.Proof(t.Logf).Snapshot(t.Context(), next, "UPID:x"); !sound {
		t.Errorf("the next backup is damaged too: %v", err)
	}
}

func TestScrubsOfALargeDatastoreGetRound(t *testing.T) {
	s := create(t)
	var contents [][]byte
	for i := range 8 {
		n := snapshot
		n.ID = fmt.Sprint(100 + i)
		contents = append(contents, datastoretest.Random(1, 4096+512*i))
		backup(t, s, n, contents[i])
		s.damage(t, contents[i])
	}
	for run := range scrubRuns {
		_ = s.scrub(t.Context(), time.Now(), 0, func(string, ...any) {}) // it fails if it finds one
		if run == 0 && !slices.ContainsFunc(contents, s.has) {
			t.Error("one run has read all chunks")
		}
	}
	if slices.ContainsFunc(contents, s.has) {
		t.Errorf("a damaged chunk is left after %d runs", scrubRuns)
	}
}

func TestAScrubDoesNotReadGarbage(t *testing.T) {
	s := create(t)
	disk := datastoretest.Random(1, 4096)
	backup(t, s, snapshot, disk)
	s.age(t, 20*time.Hour)
	if err := s.Scrub(t.Context(), time.Now(), t.Logf); err != nil {
		t.Fatal(err)
	}
	if used, err := usedAt(s.chunk(digest(disk))); err != nil || time.Since(used) < time.Hour {
		t.Errorf("got the last use %v, %v; want that of 20 hours ago", used, err)
	}
}
