package view

import (
	"reflect"
	"sync"
)

// cacheSize bounds the number of parsed files that a view keeps.
const cacheSize = 1024

// A cache keeps the last parsed form of files, with the text it was made from.
type cache struct {
	mu      sync.Mutex
	entries map[cacheKey]cacheEntry
}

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

func cached[T any](v *View, path, text string, parse func(text string) T) T {
	c, key := v.parsed, cacheKey{path, reflect.TypeFor[T]()}
	c.mu.Lock()
	e, ok := c.entries[key]
	c.mu.Unlock()
	if ok && e.text == text {
		return e.value.(T)
	}
	value := parse(text)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= cacheSize {
		c.entries = map[cacheKey]cacheEntry{}
	}
	c.entries[key] = cacheEntry{text, value}
	return value
}
