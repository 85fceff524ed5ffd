// Package vmlist parses .vmlist and .vmlabels, which list all guests and their nodes at one instant.
// Listing the node directories instead can miss a migrating guest or see it twice.
package vmlist

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/layout"
)

// File is where the list is, below the mount.
const File = ".vmlist"

// An Entry is a guest, with a number that changes with its configuration while pmxcfs runs.
type Entry struct {
	layout.Guest
	Version uint64
}

// A List has the guests in the order of their VMIDs.
type List []Entry

// Guests returns a new slice of the guests.
func (l List) Guests() (all []layout.Guest) {
	all = slices.Grow(all, len(l))
	for _, e := range l {
		all = append(all, e.Guest)
	}
	return all
}

// Parse reads the content of the file.
func Parse(content string) (List, error) {
	var file struct {
		IDs entries `json:"ids"`
	}
	if err := json.UnmarshalRead(strings.NewReader(content), &file, jsontext.AllowDuplicateNames(true)); err != nil {
		return nil, fmt.Errorf("%s: %w", File, err)
	}
	slices.SortFunc(file.IDs, func(a, b Entry) int { return cmp.Compare(a.VMID, b.VMID) })
	return List(file.IDs), nil
}

// entries are decoded without a map: several processes parse thousands of them after each change of a guest.
type entries []Entry

// UnmarshalJSONFrom reads an object that has the guests by their VMIDs.
func (all *entries) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if start, err := d.ReadToken(); err != nil || start.Kind() != '{' {
		return cmp.Or(err, errors.New("expected an object"))
	}
	var guest struct {
		Node    string      `json:"node"`
		Type    layout.Kind `json:"type"`
		Version uint64      `json:"version"`
	}
	for d.PeekKind() != '}' {
		id, err := d.ReadToken()
		if err != nil {
			return err
		}
		vmid, isVMID := layout.ParseVMID(id.String())
		guest.Node, guest.Type, guest.Version = "", "", 0
		if err := json.UnmarshalDecode(d, &guest); err != nil {
			return err
		}
		if isVMID {
			*all = append(*all, Entry{layout.Guest{VMID: vmid, Node: guest.Node, Kind: guest.Type}, guest.Version})
		}
	}
	_, err := d.ReadToken()
	return err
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
