package keeper

import (
	"slices"

	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format/holding"
)

// A verb is one kind of action of the keeper.
type verb string

const (
	hold      verb = "record that this node runs the guest"
	park      verb = "record that the stopped guest has not moved yet"
	release   verb = "release"
	challenge verb = "report to the node that holds the guest that it also runs here"
	confirm   verb = "confirm that the guest runs here"
	yield     verb = "kill the guest, because another node holds it"
	explain   verb = "record why the guest cannot be migrated"
	migrate   verb = "migrate the guest to the node that has its configuration file"
)

// nextVerb returns what the keeper of a node does next about a guest, or "". It is pure.
func nextVerb(node string, d desired, o observed) verb {
	r := d.record
	switch {
	case r.Node == "":
		if o.Alive && (d.home || !o.Arriving) {
			return hold
		}
	case r.Node != node:
		return rivalVerb(node, d, o)
	case r.RunsAs != 0:
		if !d.aliasRuns || !d.home && !d.displaced && !o.renaming {
			return release
		}
	default:
		return holderVerb(d, o)
	}
	return ""
}

// rivalVerb is for a guest that another node holds. If the file is here, the other node's record may
// be a stale one from a restored database, so that node is asked first.
func rivalVerb(node string, d desired, o observed) verb {
	switch r := d.record; {
	case !o.Alive || o.Arriving && !o.abandoned || o.taskAtWork:
		return ""
	case !d.home || r.Rival == node && r.Confirmed:
		return yield
	case r.Rival == "":
		return challenge
	}
	return ""
}

// holderVerb is for a guest that this node holds.
func holderVerb(d desired, o observed) verb {
	r := d.record
	migrating := d.lock == guestkit.LockMigrate && (d.displaced || o.taskAtWork) || d.displaced && (o.taskAtWork || o.moving)
	switch {
	case o.Alive && r.Rival != "" && !r.Confirmed:
		return confirm
	case o.Alive && (r.State != holding.Running || !slices.Equal(r.Volumes, o.Volumes) || d.home && r.Problem != ""):
		return hold
	case migrating:
		return ""
	case o.Alive:
	case o.Busy, d.displaced && o.restarting && d.wanted:
		return ""
	case !d.displaced && o.renaming: // the file is about to move, or to return on another node after its deletion
		return ""
	case !d.displaced || !d.bound:
		return release
	case r.State != holding.Stopped:
		return park
	}
	switch {
	case !d.displaced || d.lock != "":
	case d.obstacle != "" && d.obstacle != r.Problem:
		return explain
	case d.obstacle == "" && o.due:
		return migrate
	}
	return ""
}
