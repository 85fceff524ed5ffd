// Package aplinfo parses aplinfo.cfg, the list of the sources of container templates.
package aplinfo

import (
	"cmp"
	"path/filepath"
	"strings"

	"etcpve/cfs/format/text"
)

// File is the list's path in the tree.
const File = "aplinfo.cfg"

// A Source is a place with templates and their index.
type Source struct {
	At      string // a directory, or a URL
	Index   string // the name of its index, if the source states it
	Keyring string // path or https URL of the keys that may sign its index
}

// Location returns the place as a line names it.
func (s Source) Location() string { return strings.TrimSuffix(s.At+"/"+s.Index, "/") }

// Parse returns the sources of a list, or its first error.
func Parse(content string) ([]Source, error) {
	all, problems := parse(content)
	if len(problems) > 0 {
		return nil, &problems[0]
	}
	return all, nil
}

// Check returns why a save of the list is refused.
func Check(content string) (refused, warnings []text.Error) {
	_, refused = parse(content)
	return refused, nil
}

func parse(content string) (all []Source, problems []text.Error) {
	for _, l := range text.Lines(content) {
		line, _, _ := strings.Cut(l.Text, "#")
		var reason string
		if words := strings.Fields(line); len(words) > 0 {
			var s Source
			s, reason = parseSource(words)
			all = append(all, s)
		}
		if reason = cmp.Or(l.Foreign(), reason); reason != "" {
			problems = append(problems, text.Error{File: File, Line: l.Number, Message: reason})
		}
	}
	return all, problems
}

func parseSource(words []string) (s Source, reason string) {
	s.At = strings.TrimRight(words[0], "/")
	if dir, file, found := strings.CutLast(s.At, "/"); found && dir != "" && !strings.HasSuffix(dir, "/") && strings.HasSuffix(strings.TrimSuffix(s.At, ".gz"), ".dat") {
		s.At, s.Index = dir, strings.TrimSuffix(file, ".gz")
	}
	if len(words) > 1 {
		s.Keyring = words[1]
	}
	switch {
	case len(words) > 2:
		reason = "expected a directory or URL, followed by at most one keyring file"
	case filepath.IsAbs(s.At):
	case !strings.HasPrefix(s.At, "http://") && !strings.HasPrefix(s.At, "https://"):
		reason = s.At + " is neither a directory nor a URL"
	case !filepath.IsAbs(s.Keyring) && !strings.HasPrefix(s.Keyring, "https://"):
		reason = "a URL must be followed by the keyring file that verifies its index, as a path or an https URL"
	}
	return s, reason
}
