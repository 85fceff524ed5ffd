package serve

import (
	"etcpve/agents/storage/datastore"
)

// A group describes all snapshots of one guest or host.
type group struct {
	Type  string   `json:"backup-type"`
	ID    string   `json:"backup-id"`
	Last  int64    `json:"last-backup"`
	Count int      `json:"backup-count"`
	Files []string `json:"files"` // of the last snapshot
	Owner string   `json:"owner,omitempty"`
}

func (p *openStore) groups() (any, error) {
	found, err := p.list()
	groups, places := []*group{}, map[string]*group{}
	for _, i := range found {
		key := i.Type + "/" + i.ID
		g := places[key]
		if g == nil {
			g = &group{Type: i.Type, ID: i.ID, Owner: i.Owner}
			places[key], groups = g, append(groups, g)
		}
		g.Count++
		if at := i.Time.Unix(); at > g.Last {
			g.Last, g.Files = at, nil
			for _, f := range showFiles(i) {
				g.Files = append(g.Files, f.Name)
			}
		}
	}
	return groups, err
}

func (p *openStore) groupManager() (datastore.GroupManager, error) {
	groups, ok := p.store.(datastore.GroupManager)
	if !ok {
		return nil, bad("this server cannot change the backup groups of datastore '%s'", p.name)
	}
	return groups, nil
}

// openGroup checks that the caller may change a group.
func (p *openStore) openGroup(n datastore.Snapshot) (datastore.GroupManager, error) {
	groups, err := p.groupManager()
	if err != nil {
		return nil, err
	}
	owner, err := groups.Owner(p.Context(), n)
	if err != nil {
		return nil, err
	}
	return groups, p.touch(p.name, owner)
}

func (p *openStore) forgetGroup() (any, error) {
	n := groupOf(p.values)
	groups, err := p.openGroup(n)
	if err != nil {
		return nil, err
	}
	return nil, groups.ForgetGroup(p.Context(), n)
}

// changeOwner gives a group away. Users without the privilege for all backups can only pass
// their groups between themselves and their tokens.
func (p *openStore) changeOwner() (any, error) {
	n, owner := groupOf(p.values), p.values.Get("new-owner")
	groups, err := p.openGroup(n)
	if err != nil {
		return nil, err
	}
	if !p.may(p.name, all) && !owns(p.caller, owner) {
		return nil, forbidden("permission check failed: changing a group's owner to %q requires %s on /storage/%s", owner, all, p.name)
	}
	if err := p.checkOwner(owner); err != nil {
		return nil, bad("new-owner %q: %w", owner, err)
	}
	return nil, groups.SetOwner(p.Context(), n, owner)
}

// forgetAllGroups removes the groups of a namespace.
func (p *openStore) forgetAllGroups(namespace string) error {
	groups, err := p.groupManager()
	if err != nil {
		return err
	}
	found, err := groups.Groups(p.Context(), namespace)
	for _, n := range found {
		if err == nil {
			err = groups.ForgetGroup(p.Context(), n)
		}
	}
	return err
}
