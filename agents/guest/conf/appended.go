package conf

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/text"
)

// Appends notices settings that were appended to a configuration file that ends in a snapshot
// or in a special section, as the file of every started VM with a cloud-init drive does.
// They change that section, though whoever wrote them nearly always meant the guest. Only the
// previous text tells them from the section's own lines, so a new agent knows of none.
// The zero value is ready for use.
type Appends struct {
	mu     sync.Mutex // guards guests
	guests map[uint32]*appends
}

type appends struct {
	text  []byte
	lines []sectionLine
}

type sectionLine struct{ section, text string }

// snapshotKeys are the settings that belong into a snapshot only.
var snapshotKeys = []string{"parent", "snaptime", "snapstate", "vmstate", "runningcpu", "runningmachine", "running-nets-host-mtu"}

// Note remembers a guest's file, which is nil if there is none, for later calls of Warnings.
func (a *Appends) Note(vmid uint32, content []byte, c *guest.Config) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c == nil || len(c.Snapshots)+len(c.Special) == 0 {
		delete(a.guests, vmid)
		return
	}
	if a.guests == nil {
		a.guests = map[uint32]*appends{}
	}
	lines, _ := a.guests[vmid].compare("", content, c)
	a.guests[vmid] = &appends{content, lines}
}

// Warnings returns one for each appended line that is still in its section.
func (a *Appends) Warnings(vmid uint32, path string, content []byte, c *guest.Config) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, warnings := a.guests[vmid].compare(path, content, c)
	return warnings
}

// compare finds the appended lines in the next content of a file.
func (before *appends) compare(path string, content []byte, c *guest.Config) (lines []sectionLine, warnings []string) {
	if before == nil || c == nil {
		return nil, nil
	}
	firstNew := len(content) + 1 // no line has this number
	if bytes.HasPrefix(content, before.text) && !c.Main.Has("lock") {
		firstNew = bytes.Count(before.text, []byte("\n")) + 1
	}
	section, sectionStart := "", 0
	for _, l := range text.Lines(string(content)) {
		line := sectionLine{section, strings.TrimSpace(l.Text)}
		if name, ok := strings.CutPrefix(line.text, "["); ok {
			section, sectionStart = strings.TrimSuffix(name, "]"), l.Number
			continue
		}
		key, value, isSetting := strings.Cut(line.text, ":")
		if !isSetting || key == "" || key[0] == '#' {
			continue
		}
		place := ineffectivePlace(c, section, key, strings.TrimSpace(value))
		if place == "" {
			continue
		}
		if l.Number >= firstNew && sectionStart < firstNew || slices.Contains(before.lines, line) {
			lines = append(lines, line)
			warnings = append(warnings, fmt.Sprintf("%s:%d: %s: appended to %s, where it does not change the guest; move the line above the first [section]",
				path, l.Number, key, place))
		}
	}
	return lines, warnings
}

// ineffectivePlace names a section in which a setting does not change the guest. It returns "" for
// other sections, and for the settings that the agents themselves add to such a section.
func ineffectivePlace(c *guest.Config, section, key, value string) string {
	special, isSpecial := strings.CutPrefix(section, "special:")
	switch {
	case c.Snapshots[section] != nil && !slices.Contains(snapshotKeys, key):
		return "snapshot '" + section + "'"
	case isSpecial && c.Special[special] != nil && key != "fleecing-images" && c.Main.Get(key) != value:
		return "section [" + section + "]"
	}
	return ""
}
