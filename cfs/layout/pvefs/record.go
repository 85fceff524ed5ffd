package pvefs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
)

// A Record describes a JSON file of the tree in which the product keeps a struct T. The file starts with
// the number of its format, so that a release neither misreads nor replaces the file of a newer one.
// A missing or empty file holds the zero T.
type Record[T any] struct {
	Name   string // in the tree
	Format int    // the newest one, which is written
	Remedy string // what the operator does about a damaged file

	// Upgrade completes a value that was read from a file of any known format, such as by making its
	// maps. It may be nil. An old file can return at any time, from the history or a backup.
	Upgrade func(*T)

	// The layout of the text.
	FormatKey    string // default "format"; the alternative is "version"
	Indent       string // default: one line
	OmitsNewline bool   // at the end
}

// A Source is a Tree, or a view of one.
type Source interface {
	// Text returns the content of a file, and "" for a missing one.
	Text(name string) (string, error)
}

// Read returns the value that the file has now.
func (r Record[T]) Read(from Source) (value T, err error) {
	text, err := from.Text(r.Name)
	if err != nil {
		return value, err
	}
	return r.Parse([]byte(text))
}

// Parse returns the value in the content of the file, and the zero T after an error.
func (r Record[T]) Parse(content []byte) (value T, err error) {
	var zero T
	if len(bytes.TrimSpace(content)) > 0 {
		var header struct{ Format, Version int }
		err = json.Unmarshal(content, &header)
		if format := max(header.Format, header.Version); format > r.Format {
			return zero, fmt.Errorf("%s: format %d is that of a newer release; upgrade this node", r.Name, format)
		}
		if err = cmp.Or(err, json.Unmarshal(content, &value)); err != nil {
			return zero, fmt.Errorf("%s is damaged; %s: %w", r.Name, r.Remedy, err)
		}
	}
	if r.Upgrade != nil {
		r.Upgrade(&value)
	}
	return value, nil
}

// Encode returns the content of the file for a value. It panics if T is no struct that JSON can hold.
func (r Record[T]) Encode(value T) []byte {
	object, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	content := []byte(`{"` + cmp.Or(r.FormatKey, "format") + `":` + strconv.Itoa(r.Format))
	if len(object) > len("{}") {
		content = append(content, ',')
	}
	content = append(content, object[1:]...)
	if r.Indent != "" {
		var indented bytes.Buffer
		if err := json.Indent(&indented, content, "", r.Indent); err != nil {
			panic(err)
		}
		content = indented.Bytes()
	}
	if r.OmitsNewline {
		return content
	}
	return append(content, '\n')
}

// Edit changes the value as Tree.Edit does a file, and creates the file's directory. It writes nothing
// if the value stays the same.
func (r Record[T]) Edit(ctx context.Context, tree Tree, change func(*T) error) error {
	return tree.Edit(ctx, r.Name, func(old []byte) ([]byte, error) {
		value, err := r.Parse(old)
		if err != nil {
			return nil, err
		}
		before := r.Encode(value)
		if err := change(&value); err != nil {
			return nil, err
		}
		content := r.Encode(value)
		if bytes.Equal(content, before) {
			return old, nil
		}
		if old == nil {
			return content, Explain(tree.MkdirAll(filepath.Dir(r.Name)))
		}
		return content, nil
	})
}
