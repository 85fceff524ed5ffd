package cephcluster

import (
	"slices"

	"etcpve/cfs/format/section"
)

// A Setting is a key with its new value. An empty value removes the key.
type Setting struct{ Key, Value string }

// Set returns the content with keys of one section changed. It appends the section if it is
// missing. Comments and all other lines stay as they are.
func Set(content, kind, id string, settings ...Setting) (string, error) {
	d := section.ParseDocument(content, "")
	index := slices.IndexFunc(d.Sections, is(kind, id))
	if index < 0 {
		index = len(d.Sections)
		if err := d.Append(kind, id); err != nil {
			return "", err
		}
	}
	for _, s := range settings {
		var lines []string
		if s.Value != "" {
			lines = []string{s.Value}
		}
		if err := d.SetIn(d.Sections[index], s.Key, lines...); err != nil {
			return "", err
		}
	}
	return d.String(), nil
}

// Remove returns the content without one section.
func Remove(content, kind, id string) string {
	d := section.ParseDocument(content, "")
	d.RemoveAll(is(kind, id))
	return d.String()
}

// Settings returns the keys of a section as they are written.
func Settings(content, kind, id string) (all []Setting) {
	s, _ := find(section.ParseDocument(content, "").Sections, is(kind, id))
	for _, e := range s.Entries {
		all = append(all, Setting{e.Key, e.Value})
	}
	return all
}

func is(kind, id string) func(section.Section) bool {
	return func(s section.Section) bool { return s.Type == kind && s.ID == id }
}
