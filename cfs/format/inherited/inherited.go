// Package inherited reads the list of objects that keep an unsafe default of an earlier release or of Proxmox VE.
//
// An upgrade or takeover must not stop a login, packet, start, recovery or backup. So pmxcfs lists the
// objects that rely on an old default when it first opens their tree, and these go on as before. Every
// other object gets the safe default. Package unsafedefault finds the objects.
package inherited

import (
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/layout"
)

// File has a line "KIND OBJECT" for each object. It is copied and restored with the files that define them.
const File = "priv/inherited-defaults"

// RecordedFile has a line for each kind whose objects were written to File. It is no part of a
// copy of the tree, so that an old copy cannot make new objects count as inherited.
const RecordedFile = kept.Dir + "/recorded-defaults"

// A Kind names a default that has changed.
type Kind string

// The kinds.
const (
	// HALocalPath is a disk or mount point of an HA guest that names a path without shared=1, and is recovered anyway.
	HALocalPath Kind = "ha-local-path"
	// HAOldCopy is the replicated copy of a disabled or failing job, from which HA recovers a guest at any age.
	HAOldCopy Kind = "ha-old-copy"
	// HARuleDisableZero is an HA rule that the line "disable 0" disables.
	HARuleDisableZero Kind = "ha-rule-disable-0"
	// RemoteJobStarts is a job of replication to another cluster without the key unreachable, whose guest starts without an answer.
	RemoteJobStarts Kind = "remote-job-starts"
	// SkippedRule is a firewall rule or IP set entry with a missing name that is skipped, instead of failing closed.
	SkippedRule Kind = "skipped-rule"

	// UnfilteredCard is a card without the key firewall, in a guest whose firewall is in force. It is never recorded.
	UnfilteredCard Kind = "unfiltered-card"
	// UnfilteredTags is a card or VNet whose firewall lets frames with a VLAN tag pass.
	UnfilteredTags Kind = "unfiltered-tags"
	// UnrestrictedCard is a VM's card without a bridge that ignores an outgoing policy of DROP or REJECT.
	UnrestrictedCard Kind = "unrestricted-card"
	// OpenForwarding is an SDN zone whose nodes route between all their networks.
	OpenForwarding Kind = "open-forwarding"

	// UnverifiedRealm is an LDAP or Active Directory realm that has no TLS without mode, and accepts any certificate without verify.
	UnverifiedRealm Kind = "unverified-realm"

	// UnmarkedDirectory is a shared directory storage whose marker is not recorded.
	UnmarkedDirectory Kind = "unmarked-directory"

	// VolumeWithoutBackup is a container's mount point without the key backup that backups leave out.
	VolumeWithoutBackup Kind = "volume-without-backup"
)

// An Entry is a line of File.
type Entry struct {
	Kind   Kind
	Object string
}

// String returns the line without its end.
func (e Entry) String() string { return string(e.Kind) + " " + e.Object }

// OfGuest returns the name of a part of a guest, such as "net0". Its entry follows the guest into the
// trash, and to another VMID.
func OfGuest(vmid uint32, part string) string { return fmt.Sprint(vmid, "/", part) }

// OfVNet returns the name of a VNet's firewall.
func OfVNet(name string) string { return "vnet/" + name }

// Guest is the inverse of OfGuest. The VMID is 0 for an object that belongs to no guest.
func (e Entry) Guest() (vmid uint32, part string) {
	name, part, hasPart := strings.Cut(e.Object, "/")
	if vmid, ok := layout.ParseVMID(name); ok && hasPart {
		return vmid, part
	}
	return 0, ""
}

// A List says which objects keep an old default. A nil *List has none.
type List struct {
	entries map[Entry]bool
	// recorded are the kinds for which entries is complete. It is nil if that is true of all.
	recorded map[Kind]bool
}

// NewList returns a complete list.
func NewList(entries ...Entry) *List {
	l := &List{entries: map[Entry]bool{}}
	for _, e := range entries {
		l.entries[e] = true
	}
	return l
}

// Has reports whether an object keeps the old default. All objects of a kind do until it is recorded,
// which needs quorum and that all online nodes know the new default.
func (l *List) Has(kind Kind, object string) bool {
	return l != nil && (l.entries[Entry{kind, object}] || !l.IsRecorded(kind))
}

// IsRecorded reports whether new objects of a kind get the safe default.
func (l *List) IsRecorded(kind Kind) bool { return l == nil || l.recorded == nil || l.recorded[kind] }

// A Tree is the part of a *view.View that Read needs.
type Tree interface {
	Text(path string) (string, error)
	Exists(path string) (bool, error)
}

// Read returns the list of a tree that pmxcfs has opened or will open.
func Read(t Tree) (*List, error) {
	recorded, err := t.Text(RecordedFile) // before File, which is written first
	if err != nil {
		return nil, err
	}
	l, err := ReadComplete(t)
	if err != nil {
		return nil, err
	}
	l.recorded = map[Kind]bool{}
	for _, kind := range RecordedKinds(recorded) {
		l.recorded[kind] = true
	}
	if l.recorded[SkippedRule] {
		return l, nil
	}
	return l, l.addEarlierRules(t)
}

// ReadComplete returns the entries of File, and counts no other object as inherited.
func ReadComplete(t Tree) (*List, error) {
	content, err := t.Text(File)
	if err != nil {
		return nil, err
	}
	entries, err := Parse(content)
	if err != nil {
		return nil, err
	}
	return NewList(entries...), nil
}

// RecordedKinds returns the kinds in the content of RecordedFile.
func RecordedKinds(content string) (kinds []Kind) {
	for word := range strings.FieldsSeq(content) {
		kinds = append(kinds, Kind(word))
	}
	return kinds
}

// WithRecorded returns the content of RecordedFile with some more kinds.
func WithRecorded(content string, kinds []Kind) string {
	for _, kind := range kinds {
		if !slices.Contains(RecordedKinds(content), kind) {
			content += string(kind) + "\n"
		}
	}
	return content
}

// addEarlierRules completes the list of a tree whose firewall has failed closed before. That began with
// release 2026.12.29, which was also the first to keep holder records.
func (l *List) addEarlierRules(t Tree) error {
	content, err := t.Text(EarlierRulesFile)
	if err != nil {
		return err
	}
	if content == "" {
		l.recorded[SkippedRule], err = t.Exists(layout.HoldersDir)
		return err
	}
	entries, err := parseEarlierRules(content)
	for _, e := range entries {
		l.entries[e] = true
	}
	l.recorded[SkippedRule] = true
	return err
}
