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

// Appends notices settings that were appended to a configuration file that ends in a snapshot.
// They change that snapshot, though whoever wrote them nearly always meant the guest. Only the
// previous text tells them from the snapshot's own lines, so a new agent knows of none.
// The zero value is ready for use.
type Appends struct {
	mu     sync.Mutex // guards guests
	guests map[uint32]*appends
}

type appends struct {
	text  []byte
	lines []snapshotLine
}

type snapshotLine struct{ snapshot, text string }

// snapshotKeys are the settings that belong into a snapshot only.
var snapshotKeys = []string{"parent", "snaptime", "snapstate", "vmstate", "runningcpu", "runningmachine", "running-nets-host-mtu"}

// Warnings takes note of a guest's file, and returns a warning for each appended line that is
// still in its snapshot. The configuration is nil if there is no file.
func (a *Appends) Warnings(vmid uint32, path string, content []byte, c *guest.Config) (warnings []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c == nil || len(c.Snapshots) == 0 {
		delete(a.guests, vmid)
		return nil
	}
	if a.guests == nil {
		a.guests = map[uint32]*appends{}
	}
	before, now := a.guests[vmid], &appends{text: content}
	if a.guests[vmid] = now; before == nil {
		return nil
	}
	firstNew := len(content) + 1 // no line has this number
	if bytes.HasPrefix(content, before.text) && !c.Main.Has("lock") {
		firstNew = bytes.Count(before.text, []byte("\n")) + 1
	}
	section, sectionStart := "", 0
	for _, l := range text.Lines(string(content)) {
		line := snapshotLine{section, strings.TrimSpace(l.Text)}
		if name, ok := strings.CutPrefix(line.text, "["); ok {
			section, sectionStart = strings.TrimSuffix(name, "]"), l.Number
			continue
		}
		key, _, isSetting := strings.Cut(line.text, ":")
		if !isSetting || key == "" || key[0] == '#' || c.Snapshots[section] == nil || slices.Contains(snapshotKeys, key) {
			continue
		}
		if l.Number >= firstNew && sectionStart < firstNew || slices.Contains(before.lines, line) {
			now.lines = append(now.lines, line)
			warnings = append(warnings, fmt.Sprintf("%s:%d: %s: appended to snapshot '%s', where it does not change the guest; move the line above the first [section]",
				path, l.Number, key, section))
		}
	}
	return warnings
}
