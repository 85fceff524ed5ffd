package inherited

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/text"
)

const fileFormat = 1

const formatKey = "format"

const header = `# These objects keep an unsafe default from before an upgrade or takeover; see 'etcpve inherited'.
# Deleting a line gives its object the safe default.
`

// EntryIn returns the entry that a line of File has.
func EntryIn(line text.Line) (e Entry, ok bool) {
	words := strings.Fields(line.Text)
	if len(words) == 0 || strings.HasPrefix(words[0], "#") {
		return e, false
	}
	return Entry{Kind(words[0]), strings.Join(words[1:], " ")}, true
}

// Parse returns the entries in the content of File, also those of kinds that a later release has added.
func Parse(content string) (entries []Entry, err error) {
	for _, line := range text.Lines(content) {
		switch e, ok := EntryIn(line); {
		case !ok:
		case e.Kind != formatKey:
			entries = append(entries, e)
		case e.Object != fmt.Sprint(fileFormat):
			return nil, fmt.Errorf("%s has the unknown format %q; a newer release may have written it", File, e.Object)
		}
	}
	return entries, nil
}

// Check judges a save of File.
func Check(content string) (refused, warnings []text.Error) {
	for i, line := range text.Lines(content) {
		switch e, ok := EntryIn(line); {
		case !ok:
		case e.Object == "":
			refused = append(refused, text.Error{File: File, Line: i + 1, Key: string(e.Kind), Message: "expected a kind of default and an object"})
		case e.Kind == formatKey && e.Object != fmt.Sprint(fileFormat):
			refused = append(refused, text.Error{File: File, Line: i + 1, Key: formatKey, Message: fmt.Sprint("this release knows only format ", fileFormat)})
		}
	}
	return refused, nil
}

// With returns the content of File with those of the entries that it lacks.
func With(content string, entries ...Entry) string {
	present := map[Entry]bool{}
	for _, line := range text.Lines(content) {
		e, _ := EntryIn(line)
		present[e] = true
	}
	var added strings.Builder
	for _, e := range entries {
		if !present[e] {
			present[e] = true
			added.WriteString(e.String() + "\n")
		}
	}
	switch {
	case added.Len() == 0:
		return content
	case content == "":
		content = fmt.Sprint(header, formatKey, " ", fileFormat, "\n")
	case !strings.HasSuffix(content, "\n"):
		content += "\n"
	}
	return content + added.String()
}

// Without returns the content of File without the entries that match.
func Without(content string, match func(Entry) bool) string {
	return text.Join(slices.DeleteFunc(text.Lines(content), func(line text.Line) bool {
		e, ok := EntryIn(line)
		return ok && e.Kind != formatKey && match(e)
	}))
}
