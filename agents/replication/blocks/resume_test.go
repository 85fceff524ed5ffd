package blocks

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
)

// TestAResumedJournalLeadsToTheSource interrupts a comparison, changes the source, and continues the journal.
func TestAResumedJournalLeadsToTheSource(t *testing.T) {
	const length = 32 * size
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	newFile := func(content []byte) *File {
		f, err := os.CreateTemp(t.TempDir(), "")
		must(err)
		t.Cleanup(func() { f.Close() })
		_, err = f.Write(content)
		must(err)
		return &File{File: f}
	}
	random := rand.NewChaCha8([32]byte{})
	old, source := make([]byte, length), make([]byte, length)
	_, _ = random.Read(old)
	_, _ = random.Read(source)
	var journal, receipts bytes.Buffer
	first := NewEncoder(&journal)
	_, _ = first.WriteAt(source[:24*size], 0)
	_, _ = first.WriteAt(bytes.Repeat([]byte{1}, 100), 5*size+10) // later changes replace earlier ones
	must(errors.Join(first.ZeroAt(6*size, size), first.Flush()))
	copy(source[2*size:3*size], old[2*size:]) // as the copy has it, and the journal has not
	source[3*size+unit]++
	clear(source[4*size : 5*size])

	hashes, received := newFile(nil), Received{newFile(nil).File}
	must(Copy(t.Context(), Hasher{hashes}, newFile(old), length))
	must(Decode(Receipts{&receipts}, bytes.NewReader(journal.Bytes()), length))
	filter, before, second := Filter{Hashes: hashes.File, Length: length}, journal.Len(), NewEncoder(&journal)
	must(received.Load(&receipts, length, filter.Forget))
	filter.To = received.Skip(second)
	must(errors.Join(Copy(t.Context(), filter, newFile(source), length), second.Flush()))

	if sent, want := (journal.Len()-before)/unit, (10*size+2*unit)/unit; sent != want {
		t.Errorf("the second run has sent %d units, want %d", sent, want)
	}
	volume := newFile(old)
	must(Decode(volume, &journal, length))
	if got, _ := os.ReadFile(volume.Name()); !bytes.Equal(got, source) {
		t.Error("the journal does not lead to the source's content")
	}
}
