package datastore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/lazyregexp"
)

var (
	validID   = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9._-]*$`)
	kinds     = []string{"vm", "ct", "host"}
	validFile = lazyregexp.New(`^[A-Za-z0-9_][A-Za-z0-9._-]*\.(blob|fidx|didx)$`)
)

// ValidID reports whether a group, or a part of a namespace, can have a name.
func ValidID(name string) bool { return validID.MatchString(name) }

// ValidFile reports whether a file of a snapshot can have a name, with one of the endings.
func ValidFile(name string, endings ...string) bool {
	return validFile.MatchString(name) && slices.ContainsFunc(endings, func(e string) bool { return strings.HasSuffix(name, e) })
}

// Check refuses names that no snapshot can have.
func (s Snapshot) Check() error {
	if s.CheckGroup() != nil || s.Time.Unix() <= 0 || s.Time.Unix() > lastSecond {
		return fmt.Errorf("%q is not a valid snapshot name", s)
	}
	return nil
}

// lastSecond is the end of the year 9999. Later times cannot be read back from a snapshot's name.
const lastSecond = 253402300799

// CheckGroup refuses a type or ID that no group can have.
func (s Snapshot) CheckGroup() error {
	if !slices.Contains(kinds, s.Type) || !ValidID(s.ID) {
		return fmt.Errorf("%q is not a valid backup group: expected vm/ID, ct/ID or host/ID", s.Type+"/"+s.ID)
	}
	return nil
}

// ParseSnapshot reads what String returns.
func ParseSnapshot(text string) (s Snapshot, err error) {
	parts := strings.Split(text, "/")
	if len(parts) != 3 {
		return s, fmt.Errorf("%q is not a valid snapshot name: expected TYPE/ID/TIME", text)
	}
	at, err := time.Parse(time.RFC3339, parts[2])
	if s = (Snapshot{Type: parts[0], ID: parts[1], Time: at}); err != nil || s.String() != text {
		return s, fmt.Errorf("%q is not a valid snapshot name: expected TYPE/ID/TIME", text)
	}
	return s, s.Check()
}
