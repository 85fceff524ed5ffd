// Package lastgood finds each guest's last good backup, verification, off-site copy and replica.
//
// The Agent of each node lists the backups on its storages in the background, and publishes the newest ones in
// status documents. Read on any node combines those, so it never waits for a storage or for another node.
//
// A backup is good if it exists, belongs to the guest that has its VMID now, has failed neither a verification
// nor a boot test, and does not lack the data of a volume.
package lastgood

import (
	"slices"
	"time"

	"etcpve/cfs/layout"
)

// A State says whether something was found.
type State string

// The states of a Fact.
const (
	Found   State = "found"
	None    State = "none"    // all places were looked at, and it is in none of them
	Unknown State = "unknown" // it was not found, but may be in a place that could not be looked at
)

// A Fact is the newest backup, verification or copy that was seen.
type Fact struct {
	Time    time.Time // zero if none was seen; it may lie in the future by the error of a clock
	Storage string    // "" for a replica
	Node    string    // "" for a shared storage; replica.Remote for a replica in another cluster

	// IsPartial says that a place could not be looked at, so there may be a newer one.
	IsPartial bool
}

// State tells a guest that has nothing from one of which nothing is known.
func (f Fact) State() State {
	switch {
	case !f.Time.IsZero():
		return Found
	case f.IsPartial:
		return Unknown
	}
	return None
}

// offer takes what was seen in a place, if that is newer. The time is in seconds since 1970, and 0 for nothing.
func (f *Fact) offer(seconds int64, at Place) {
	if seconds > 0 && seconds > f.Time.Unix() {
		f.Time, f.Storage, f.Node = time.Unix(seconds, 0), at.Storage, at.Node
	}
}

// A Guest has the facts of one guest.
type Guest struct {
	layout.Guest

	Backup       Fact // when its newest good backup was made
	Verification Fact // when one of its good backups last passed a verification
	OffSite      Fact // when its newest good backup in a bucket, or on a backup server that a pull job fills, was made
	Replica      Fact // the time of the data in its newest usable replica; the present for one that is in sync

	newest []Fact // one for each place that has a good backup
}

// A Place is where backups lie: a shared storage, or one node's part of another storage.
type Place struct {
	Storage string
	Node    string // "" for a shared storage
}

// A Gap is a place whose backups are unknown.
type Gap struct {
	Place
	Reason    string // a sentence without its full stop
	IsFailure bool   // a node has tried to list it

	isOffSite, canVerify bool
}

// A Report is what is known at one moment.
type Report struct {
	Guests []Guest // in the order of their VMIDs
	Gaps   []Gap
}

// GapOf reports whether the backups that a node sees on a storage are unknown.
func (r Report) GapOf(storage, node string) (Gap, bool) {
	for _, gap := range r.Gaps {
		if gap.Storage == storage && (gap.Node == "" || gap.Node == node) {
			return gap, true
		}
	}
	return Gap{}, false
}

// NewestOn returns a guest's newest good backup on one storage, on whichever node.
func (r Report) NewestOn(storage string, vmid uint32) Fact {
	newest := Fact{IsPartial: slices.ContainsFunc(r.Gaps, func(gap Gap) bool { return gap.Storage == storage })}
	i, exists := slices.BinarySearchFunc(r.Guests, vmid, func(g Guest, vmid uint32) int { return int(g.VMID) - int(vmid) })
	if !exists {
		return Fact{IsPartial: true}
	}
	for _, f := range r.Guests[i].newest {
		if f.Storage == storage {
			newest.offer(f.Time.Unix(), Place{f.Storage, f.Node})
		}
	}
	return newest
}
