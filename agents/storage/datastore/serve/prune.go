package serve

import (
	"errors"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
)

// A decided is what becomes of a snapshot by a rule of retention.
type decided struct {
	Type      string `json:"backup-type"`
	ID        string `json:"backup-id"`
	Time      int64  `json:"backup-time"`
	Keep      bool   `json:"keep"`
	Protected bool   `json:"protected"`
}

// prune applies a rule to the snapshots of a group, in the time zone of this node, and
// removes those that are not kept. One that cannot be removed saves no other.
func (p *openStore) prune() (any, error) {
	keep := storage.Retention{}
	for name := range p.values {
		if strings.HasPrefix(name, "keep-") {
			n, err := number(p.values, name)
			if err != nil {
				return nil, err
			}
			keep[name] = int(n)
		}
	}
	if p.values.Get("backup-type") == "" || p.values.Get("backup-id") == "" {
		return nil, bad("a backup group must be specified with backup-type and backup-id")
	}
	found, err := p.list()
	if err != nil {
		return nil, err
	}
	var group []*storage.Candidate
	all := make([]storage.Candidate, len(found))
	for n, i := range found {
		if err := p.touch(p.name, i.Owner); err != nil {
			return nil, err
		}
		all[n] = storage.Candidate{Created: i.Time.Unix(), Protected: i.Protected, Damaged: i.Verified == datastore.Failed, Mark: storage.Protected}
		if !i.Protected {
			all[n].Mark = ""
			group = append(group, &all[n])
		}
	}
	keep.Decide(group, host.Location())
	preview, err := boolean(p.values, "dry-run")
	if err != nil {
		return nil, err
	}
	return p.remove(found, all, preview)
}

func (p *openStore) remove(found []datastore.Info, marks []storage.Candidate, preview bool) (all []decided, err error) {
	all = []decided{}
	for n, i := range found {
		goes := marks[n].Mark == storage.Remove
		all = append(all, decided{i.Type, i.ID, i.Time.Unix(), !goes, i.Protected})
		if goes && !preview {
			err = errors.Join(err, p.store.Forget(p.Context(), i.Snapshot))
		}
	}
	return all, err
}
