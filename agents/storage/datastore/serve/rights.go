package serve

import (
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/storage/datastore"
)

// The privileges on /storage/NAME mean here:
const (
	all   = "Datastore.Allocate"      // do anything with everybody's backups
	own   = "Datastore.AllocateSpace" // make backups, and do anything with one's own
	audit = "Datastore.Audit"         // see that there are others'
)

// may reports whether the caller has one of some privileges on a datastore.
func (p *plea) may(store string, privileges ...string) bool {
	return p.rights.CheckAny(p.caller, "/storage/"+store, privileges...) == nil
}

// owns reports whether the backups of an owner are the caller's. Those of a token are its
// user's, too, and not the other way round.
func owns(caller method.Caller, owner string) bool {
	user, _, ofToken := strings.Cut(owner, "!")
	return caller.String() == owner || ofToken && caller.String() == user
}

// visible leaves out what the caller may not see.
func (p *plea) visible(store string, found []datastore.Info) (seen []datastore.Info) {
	everything := p.may(store, all, audit)
	for _, i := range found {
		if everything || owns(p.caller, i.Owner) {
			seen = append(seen, i)
		}
	}
	return seen
}

// touch refuses a caller who may not read or change the backups of an owner.
func (p *plea) touch(store, owner string) error {
	if p.may(store, all) || owns(p.caller, owner) && p.may(store, own) {
		return nil
	}
	return forbidden("permission check failed: the backup is owned by %s, and access to other users' backups needs %s on /storage/%s", owner, all, store)
}
