// Package trash keeps deleted guests, so that a deletion can be undone and a new guest
// inherits nothing from an earlier one with its VMID.
//
// It owns the files below .trash, the rule that tells the same guest from a new one, and
// the order in which a guest's firewall file and memberships are moved into an entry
// and back. The file system calls it around the removal and creation of a guest's file,
// and agents call it for everything that may wait. It never touches a volume.
package trash

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout"
)

// A Reason says how something came into the trash.
type Reason string

// The reasons. Only Destroyed and VolumeRemoved expire.
const (
	Removed       Reason = "removed"   // the guest's file was deleted
	Destroyed     Reason = "destroyed" // by a task, with trash-days set or on request
	Moved         Reason = "moved"     // the file was renamed to another VMID
	VolumeRemoved Reason = "volume"    // one volume
)

// A State says where the firewall file and the memberships of an entry are.
type State string

// The states. Both directions pass through Moving, and may be repeated from there.
const (
	InPlace State = "in-place" // still in their own files
	Moving  State = "moving"
	Stored  State = "stored" // only in the entry
)

// Endings of an entry's files. The entry exists as long as its info file does.
const (
	InfoEnding      = ".info"
	configEnding    = ".conf"
	firewallEnding  = ".fw"
	inventoryEnding = attachment.InventoryEnding
)

// contentEndings returns the endings of all files of an entry but its info file.
func contentEndings() (all []string) {
	for _, r := range attachment.GuestRecords() {
		all = append(all, r.TrashEnding)
	}
	return append(all, firewallEnding, configEnding)
}

// An Entry is one deleted guest or volume.
type Entry struct {
	layout.Guest        // where its configuration was
	Name         string // unique for the VMID; sorts by time
	Time         time.Time
	User         string
	Reason       Reason
	State        State
	Power        string // content of the power file, if there was one
	MovedTo      uint32
	Volumes      []string // those that are named after the VMID
	Memberships  []Membership
	Dependants   []Dependant       // whose setting after names the guest, or did until the entry was stored
	Copies       []attachment.Copy // that replication has made of the volumes
	Obsolete     bool              // the volume is the copy of a guest that is gone for good
	NeverExpires bool              // the operator had taken the volume out of a destroyed guest's file
	Days         int               // how long it is kept while trash-days is not set
}

// DirOf returns the directory with the entries of a VMID.
func DirOf(vmid uint32) string { return fmt.Sprintf("%s/%d", layout.TrashDir, vmid) }

// ID names the entry in messages and in other files of the trash: "100/20260131-120000".
func (e Entry) ID() string { return fmt.Sprintf("%d/%s", e.VMID, e.Name) }

func (e Entry) file(ending string) string { return layout.TrashDir + "/" + e.ID() + ending }

// ConfigPath is where the entry keeps the guest's configuration.
func (e Entry) ConfigPath() string { return e.file(configEnding) }

// FirewallPath is where the entry keeps the guest's firewall file, if it had one.
func (e Entry) FirewallPath() string { return e.file(firewallEnding) }

// Expires returns when the entry's volumes are freed, given trash-days. Without that setting or days
// of its own, and for a guest whose file was only deleted or renamed, they never are.
func (e Entry) Expires(days int) (at time.Time, expires bool) {
	if e.Obsolete {
		return e.Time, true
	}
	days = cmp.Or(days, e.Days)
	return e.Time.Add(time.Duration(days) * 24 * time.Hour), days > 0 && !e.NeverExpires && (e.Reason == Destroyed || e.Reason == VolumeRemoved)
}

// String returns the text of the entry's info file.
func (e Entry) String() string {
	var b strings.Builder
	line := func(key, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%s: %s\n", key, value)
		}
	}
	line("reason", string(e.Reason))
	line("time", e.Time.UTC().Format(time.RFC3339))
	line("user", e.User)
	line("node", e.Node)
	line("type", string(e.Kind))
	line("power", e.Power)
	if e.MovedTo != 0 {
		line("moved-to", fmt.Sprint(e.MovedTo))
	}
	line("state", string(e.State))
	for _, volume := range e.Volumes {
		line("volume", volume)
	}
	if e.Obsolete {
		line("obsolete", "1")
	}
	if e.NeverExpires {
		line("never-expires", "1")
	}
	if e.Days > 0 {
		line("days", strconv.Itoa(e.Days))
	}
	for _, c := range e.Copies {
		line(map[bool]string{false: "copy", true: "kept-copy"}[c.Kept], c.Node+" "+c.Volume)
	}
	for _, d := range e.Dependants {
		line("dependant", strings.TrimSpace(fmt.Sprint(d.VMID, " ", d.ID)))
	}
	for _, m := range e.Memberships {
		// An older release skips unknown keys, but refuses a membership in an unknown file.
		line(map[bool]string{false: "membership", true: "forward"}[m.Key == forwardKey], m.encode())
	}
	return b.String()
}

// parseEntry reads an info file. It skips keys that a later release may have added.
func parseEntry(vmid uint32, name, text string) (Entry, error) {
	e := Entry{Guest: layout.Guest{VMID: vmid}, Name: name}
	for number, line := range strings.Split(text, "\n") {
		key, value, _ := strings.Cut(line, ":")
		if err := e.set(key, strings.TrimSpace(value)); err != nil {
			return e, fmt.Errorf("%s:%d: %s: %w", e.file(InfoEnding), number+1, key, err)
		}
	}
	if e.Time.IsZero() || !layout.IsNodeName(e.Node) || e.Kind != layout.QEMU && e.Kind != layout.LXC && e.Reason != VolumeRemoved {
		return e, fmt.Errorf("%s: the trash entry's time, node or type is missing or invalid", e.file(InfoEnding))
	}
	return e, nil
}

func (e *Entry) set(key, value string) (err error) {
	switch key {
	case "reason":
		e.Reason = Reason(value)
	case "time":
		e.Time, err = time.Parse(time.RFC3339, value)
	case "user":
		e.User = value
	case "node":
		e.Node = value
	case "type":
		e.Kind = layout.Kind(value)
	case "power":
		e.Power = value
	case "state":
		e.State = State(value)
	case "moved-to":
		var vmid uint64
		vmid, err = strconv.ParseUint(value, 10, 32)
		e.MovedTo = uint32(vmid)
	case "volume":
		e.Volumes = append(e.Volumes, value)
	case "obsolete":
		e.Obsolete = value == "1"
	case "never-expires":
		e.NeverExpires = value == "1"
	case "days":
		e.Days, err = strconv.Atoi(value)
	case "copy", "kept-copy":
		node, volume, _ := strings.Cut(value, " ")
		e.Copies = append(e.Copies, attachment.Copy{Node: node, Volume: volume, Kept: key == "kept-copy"})
	case "dependant":
		number, id, _ := strings.Cut(value, " ")
		var vmid uint64
		vmid, err = strconv.ParseUint(number, 10, 32)
		e.Dependants = append(e.Dependants, Dependant{uint32(vmid), id})
	case "membership", "forward":
		var m Membership
		m, err = decodeMembership(value)
		e.Memberships = append(e.Memberships, m)
	}
	return err
}
