package cephcluster

import (
	"strconv"
	"strings"

	"etcpve/cfs/format/report"
)

// The states of an item.
const (
	Applied   = "applied"   // Ceph is as the section says
	Pending   = "pending"   // the section waits, or is being applied
	Failed    = "failed"    // the section cannot be applied, or the last attempt failed
	Destroyed = "destroyed" // the object is gone, and the section can be deleted
	Unmanaged = "unmanaged" // the object exists and has no section
)

// An Item is the status of one section, or of an object without a section. Its line reads
//
//	osd n1-a on n1: pending number=3 uuid=…: waiting until its data is on other OSDs
type Item struct {
	Type, Name string // of the section; an unmanaged OSD is called osd.N
	Node       string // whose agent reports it
	State      string
	Number     int    // of an OSD, pool or file system; -1 if there is none
	UUID       string // of an OSD
	Reason     string // why it is pending or failed
}

// Subject returns the type and name, such as "pool vm".
func (i Item) Subject() string { return i.Type + " " + i.Name }

// Line returns the item's line in the status document.
func (i Item) Line() report.Line {
	value := i.State
	if i.Number >= 0 {
		value += " number=" + strconv.Itoa(i.Number)
	}
	if i.UUID != "" {
		value += " uuid=" + i.UUID
	}
	if i.Reason != "" {
		value += ": " + i.Reason
	}
	return report.Line{Key: i.Subject() + " on " + i.Node, Value: value}
}

// A Status is the document .status/ceph/cluster.cfg.
type Status struct {
	Digest string // of the content that the items are about; see report.Digest
	Items  []Item
}

// ParseStatus reads the status document of one node, or the merged one.
func ParseStatus(document string) (s Status) {
	for line := range strings.Lines(document) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		if key == "digest" {
			s.Digest = value
		}
		if words := strings.Fields(key); len(words) == 4 && words[2] == "on" && Definition.Types[words[0]] != nil {
			s.Items = append(s.Items, parseItem(Item{Type: words[0], Name: words[1], Node: words[3], Number: -1}, value))
		}
	}
	return s
}

func parseItem(item Item, value string) Item {
	value, item.Reason, _ = strings.Cut(value, ": ")
	for _, word := range strings.Fields(value) {
		switch key, v, named := strings.Cut(word, "="); {
		case !named:
			item.State = word
		case key == "number":
			item.Number, _ = strconv.Atoi(v)
		case key == "uuid":
			item.UUID = v
		}
	}
	return item
}

// Item returns the status of a section. There is none until the agent that is responsible
// for the section has reported on the current content of the file.
func (s Status) Item(kind, name string) (Item, bool) {
	return find(s.Items, func(i Item) bool { return i.Type == kind && i.Name == name })
}
