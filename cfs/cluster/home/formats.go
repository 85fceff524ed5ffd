package home

import "encoding/json"

// homeFormats holds the newest format of commands that each member reads, as a JSON object.
const homeFormats = "log-formats"

// Formats returns what NoteFormats has saved. Without a readable file, no member's format is known.
func (h Home) Formats() (byNode map[string]int) {
	if text, err := h.read(homeFormats); err != nil || json.Unmarshal(text, &byNode) != nil {
		return nil
	}
	return byNode
}

// NoteFormats saves the newest format of commands that each member reads.
func (h Home) NoteFormats(byNode map[string]int) error {
	text, err := json.Marshal(byNode)
	if err != nil {
		return err
	}
	return h.write(homeFormats, text)
}
