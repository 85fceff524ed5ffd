// Package vmlist parses .vmlist and .vmlabels, which list all guests and their nodes at one instant.
// Listing the node directories instead can miss a migrating guest or see it twice.
package vmlist

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/layout"
)

// File is where the list is, below the mount.
const File = ".vmlist"

// Parse reads the content of the file: the guests in the order of their VMIDs.
func Parse(content []byte) (all []layout.Guest, err error) {
	err = each(content, func(g layout.Guest, _ uint64) { all = append(all, g) })
	slices.SortFunc(all, func(a, b layout.Guest) int { return cmp.Compare(a.VMID, b.VMID) })
	return all, err
}

// Versions returns the guests, each with a number that changes with its configuration.
func Versions(content []byte) (map[layout.Guest]uint64, error) {
	all := map[layout.Guest]uint64{}
	return all, each(content, func(g layout.Guest, version uint64) { all[g] = version })
}

func each(content []byte, do func(g layout.Guest, version uint64)) error {
	var file struct {
		IDs map[string]struct {
			Node    string      `json:"node"`
			Type    layout.Kind `json:"type"`
			Version uint64      `json:"version"`
		} `json:"ids"`
	}
	if err := json.Unmarshal(content, &file); err != nil {
		return fmt.Errorf("%s: %w", File, err)
	}
	for id, g := range file.IDs {
		if vmid, ok := layout.ParseVMID(id); ok {
			do(layout.Guest{VMID: vmid, Node: g.Node, Kind: g.Type}, g.Version)
		}
	}
	return nil
}

// LabelsFile is where the labels of all guests are, below the mount.
const LabelsFile = ".vmlabels"

// Labels are what lists show of a guest's configuration.
type Labels struct {
	Lock, Tags, UID string
	Registered      int64 // the rtime of the uid, or 0
}

// ParseLabels reads the content of LabelsFile, lines of VMID, key and value.
func ParseLabels(content string) map[uint32]Labels {
	all := map[uint32]Labels{}
	for line := range strings.Lines(content) {
		id, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		vmid, ok := layout.ParseVMID(id)
		if !ok {
			continue
		}
		l := all[vmid]
		switch key, value, _ := strings.Cut(rest, " "); key {
		case "lock":
			l.Lock = value
		case "tags":
			l.Tags = value
		case "uid":
			l.UID = value
		case "rtime":
			l.Registered, _ = strconv.ParseInt(value, 10, 64) // the mount has written a number
		}
		all[vmid] = l
	}
	return all
}
