package view

import (
	"reflect"

	"etcpve/cfs/layout/treecache"
)

// A cache keeps the last parsed form of files, with the text it was made from. The tree's own cache
// returns the same string while a file is unchanged, so comparing the texts takes no time.
type cache = treecache.Recent[cacheKey, cacheEntry]

// shared is the cache of Of. An entry serves any tree whose file has the same text.
var shared cache

type cacheKey struct {
	path string
	form reflect.Type
}

type cacheEntry struct {
	text  string
	value any
}

// parsedOverhead is about what a parsed form takes besides its text, in bytes.
const parsedOverhead = 512

// Parsed returns the result of parse for the text of a file; a missing file has the
// text "". The result is cached by path and type and shared between callers: they
// must not change it, and must use one parser for each pair of path and type, whose result depends only on path and text.
func Parsed[T any](v *View, path string, parse func(text string) T) (T, error) {
	text, err := v.Text(path)
	if err != nil {
		var none T
		return none, err
	}
	return cached(v, path, text, parse), nil
}

// ParsedFile is Parsed for a file that must exist. The error for a missing one is fs.ErrNotExist.
func ParsedFile[T any](v *View, path string, parse func(text string) T) (T, error) {
	text, err := v.readString(path)
	if err != nil {
		var none T
		return none, err
	}
	return cached(v, path, text, parse), nil
}

func cached[T any](v *View, path, text string, parse func(text string) T) T {
	key := cacheKey{path, reflect.TypeFor[T]()}
	if e, ok := v.parsed.Get(key); ok && e.text == text {
		return e.value.(T)
	}
	value := parse(text)
	v.parsed.Put(key, cacheEntry{text, value}, len(text)+parsedOverhead)
	return value
}
