package actions

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/linemerge"
	"etcpve/cfs/format/section"
)

// revertText takes the change from before to after out of what a file says now.
func revertText(path, before, after, now string) (string, error) {
	if now == after {
		return before, nil
	}
	byLines, err := revertLines(before, after, now)
	d, isSectioned := format.Sectioned(path)
	if !isSectioned {
		return byLines, err
	}
	// Lines keep the comments, but a line that was added later may end up in another section.
	byKeys, keyErr := revertSections(section.ParseDocument(before, d.Bare), section.ParseDocument(after, d.Bare), section.ParseDocument(now, d.Bare))
	if keyErr != nil {
		return "", keyErr
	}
	if err == nil && slices.Equal(meaningOf(section.ParseDocument(byLines, d.Bare)), meaningOf(byKeys)) {
		return byLines, nil
	}
	if byKeys.String() == now {
		return now, err // the change was about comments alone
	}
	return byKeys.String(), nil
}

// revertLines fails if the lines of the change were edited since.
func revertLines(before, after, now string) (string, error) {
	reverted, line := linemerge.Merge(after, now, before)
	if line != 0 {
		return "", fmt.Errorf("line %d of that version has been changed again since then, so the change cannot be undone", line)
	}
	return reverted, nil
}

// revertSections edits now, key by key.
func revertSections(before, after, now *section.Document) (*section.Document, error) {
	var ids []string
	for _, s := range slices.Concat(before.Sections, after.Sections) {
		if !slices.Contains(ids, s.ID) {
			ids = append(ids, s.ID)
		}
	}
	for _, id := range ids {
		old, wasThere := before.Section(id)
		changed, _ := after.Section(id)
		current, isThere := now.Section(id)
		var err error
		switch {
		case isSameSection(old, changed), isSameSection(old, current):
		case old.Type == changed.Type && old.Type == current.Type:
			err = revertKeys(now, old, changed, current)
		case !isSameSection(changed, current):
			err = fmt.Errorf("section '%s' has been changed again since then; undo the later change first", id)
		default:
			if isThere {
				err = now.Remove(id)
			}
			if wasThere {
				err = errors.Join(err, now.Add(old.Type, id), revertKeys(now, old, section.Section{}, section.Section{}))
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return now, nil
}

func revertKeys(now *section.Document, old, changed, current section.Section) error {
	for _, e := range slices.Concat(old.Entries, changed.Entries) {
		was, became, is := old.All(e.Key), changed.All(e.Key), current.All(e.Key)
		if slices.Equal(was, became) || slices.Equal(was, is) {
			continue
		}
		if !slices.Equal(became, is) {
			return fmt.Errorf("'%s' of section '%s' has been changed again since then; undo the later change first", e.Key, old.ID)
		}
		if err := now.Set(old.ID, e.Key, was...); err != nil {
			return err
		}
	}
	return nil
}

func isSameSection(a, b section.Section) bool { return slices.Equal(linesOf(a), linesOf(b)) }

// linesOf returns what a section says, whatever the order of its keys.
func linesOf(s section.Section) []string {
	entries := slices.SortedStableFunc(slices.Values(s.Entries), func(a, b section.Entry) int { return cmp.Compare(a.Key, b.Key) })
	lines := []string{s.Type + ": " + s.ID}
	for _, e := range entries {
		lines = append(lines, e.Key+" "+e.Value)
	}
	return lines
}

func meaningOf(d *section.Document) (sections []string) {
	for _, s := range d.Sections {
		sections = append(sections, strings.Join(linesOf(s), "\n"))
	}
	slices.Sort(sections)
	return sections
}
