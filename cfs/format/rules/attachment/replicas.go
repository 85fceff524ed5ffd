package attachment

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// This file reads the few fields of a replication record that name nodes and volumes. The record is
// defined in agents/kit/guests/replica, whose tests keep the two in agreement.

// A Copy is a volume that replication has made on a node.
type Copy struct {
	Node, Volume string
	Kept         bool // it may hold writes that exist nowhere else
}

// Copies returns the volumes in a replication record, sorted. A damaged record has none.
func Copies(record []byte) (all []Copy) {
	type state struct {
		Disks map[string]struct{ Volume string }
	}
	var r struct {
		Copies map[string]struct {
			state
			Diverged   bool
			Older      []state
			Unfinished map[string]string
			Obsolete   []string
		}
		Kept map[string][]string
	}
	if json.Unmarshal(record, &r) != nil {
		return nil
	}
	for node, c := range r.Copies {
		for _, s := range append(c.Older, c.state) {
			for _, disk := range s.Disks {
				all = append(all, Copy{node, disk.Volume, c.Diverged})
			}
		}
		for _, volume := range c.Unfinished {
			all = append(all, Copy{node, volume, c.Diverged})
		}
		for _, volume := range c.Obsolete {
			if !slices.Contains(r.Kept[node], volume) {
				all = append(all, Copy{node, volume, c.Diverged})
			}
		}
	}
	for node, volumes := range r.Kept {
		for _, volume := range volumes {
			all = append(all, Copy{node, volume, true})
		}
	}
	slices.SortFunc(all, func(a, b Copy) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Volume, b.Volume)) })
	return slices.Compact(all)
}

// renameInReplicas keeps the fields that it does not know.
func renameInReplicas(text, old, name string) (string, error) {
	if !strings.Contains(text, strconv.Quote(old)) {
		return text, nil
	}
	var record map[string]any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&record); err != nil {
		return text, err
	}
	changed := false
	renameValue := func(object any, key string) {
		if fields, _ := object.(map[string]any); fields[key] == old {
			fields[key], changed = name, true
		}
	}
	renameValue(record, "node")
	renameValue(record["departure"], "to")
	renameValue(record["takeover"], "from")
	renameValue(record["takeover"], "to")
	former, _ := record["former"].(map[string]any)
	for _, part := range []map[string]any{record, former} {
		pinned, _ := part["pinned"].([]any)
		for _, state := range pinned {
			renameValue(state, "node")
		}
		for _, key := range []string{"copies", "kept"} {
			if byNode, _ := part[key].(map[string]any); byNode[old] != nil {
				byNode[name], changed = byNode[old], true
				delete(byNode, old)
			}
		}
	}
	if !changed {
		return text, nil
	}
	number, _ := record["serial"].(json.Number)
	serial, _ := number.Int64() // 0 if it is missing
	record["serial"] = serial + 1
	after, err := json.MarshalIndent(record, "", " ")
	return string(after) + "\n", err
}
