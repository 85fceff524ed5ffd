package virtual

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"

	"etcpve/cfs/format/journal"
	"etcpve/cfs/tree"
)

// ErrOutOfReach is the reason to refuse a moment that the history does not reach.
var ErrOutOfReach = errors.New("the history does not go back that far")

// Journal is a History that also knows the order of all changes.
type Journal interface {
	Span() (journal.Span, error)
	// IndexAt returns the log index of a time in Unix seconds.
	IndexAt(time int64) (uint64, error)
	// Since returns the present tree and the first edit of each path that has changed after an index.
	Since(index uint64) (now tree.State, first []journal.Edit, err error)
	// Edits returns the edits after one index and up to another, oldest first.
	Edits(after, upTo uint64) ([]journal.Edit, error)
	// EditContent returns what the file of an edit held before or after it.
	EditContent(index uint64, seq int, after bool) ([]byte, error)
}

// Author splits the writer of a command into its node and the name of its user.
func Author(writer string, uid uint32) (node, user string) {
	node, user, _ = strings.Cut(writer, " ")
	if user == "" {
		user = userName(uid)
	}
	return cmp.Or(node, "-"), user
}

// JournalFiles is .journal. It holds secrets, so only root reads it.
type JournalFiles struct{ Journal Journal }

// Stat describes a file by its name alone: its size shows as 0.
func (j JournalFiles) Stat(path string) (Info, error) {
	_, _, isEdits := journal.ParseEditsName(path)
	_, _, _, isContent := journal.ParseContentName(path)
	switch {
	case path == "":
		return Info{Mode: 0o500, Dir: true}, nil
	case isEdits || isContent:
		return Info{Mode: 0o400}, nil
	}
	return Info{}, ErrNotExist
}

// List is empty: the files are opened by name.
func (j JournalFiles) List(string) ([]Item, error) { return nil, nil }

// Read returns edits, or a content.
func (j JournalFiles) Read(path string, _ uint32) ([]byte, error) {
	if index, seq, after, ok := journal.ParseContentName(path); ok {
		return j.Journal.EditContent(index, seq, after)
	}
	after, upTo, ok := journal.ParseEditsName(path)
	if !ok {
		return nil, ErrNotExist
	}
	edits, err := j.Journal.Edits(after, upTo)
	if err != nil {
		return nil, err
	}
	return json.Marshal(edits)
}
