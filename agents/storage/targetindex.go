package storage

import (
	"maps"
	"path/filepath"
	"slices"
	"time"

	"etcpve/agents/kit/guests/inventory"
)

// A targetIndex remembers the targets of volumes, and finds the few guests that may name one, so that a
// question about one volume does not visit all others. It only preselects: the caller compares.
type targetIndex struct {
	targets   map[string]resolvedTarget // by volume ID or path
	volumes   map[targetKey][]string    // that have resolved to a key
	guests    []*inventory.Guest        // that are indexed, in the order of their VMIDs
	vmids     map[string][]uint32       // that name a volume ID
	withPaths map[uint32]bool           // guests that name an absolute path, which may lead anywhere
	refreshed time.Time                 // no volume in vmids was resolved before
}

// newTargetIndex returns an empty index.
func newTargetIndex() *targetIndex {
	return &targetIndex{targets: map[string]resolvedTarget{}, volumes: map[targetKey][]string{}, vmids: map[string][]uint32{}, withPaths: map[uint32]bool{}}
}

// A targetKey has one of the fields by which resolvedTarget.Is compares.
type targetKey struct {
	name, path string
	file       [2]uint64
}

func (t resolvedTarget) keys() (keys []targetKey) {
	if t.Name != "" {
		keys = append(keys, targetKey{name: t.Name})
	}
	if t.Path != "" {
		keys = append(keys, targetKey{path: t.Path}, targetKey{file: t.file})
	}
	return keys
}

// removeValue takes a value out of the list of a key.
func removeValue[K, V comparable](lists map[K][]V, key K, value V) {
	lists[key] = slices.DeleteFunc(lists[key], func(v V) bool { return v == value })
	if len(lists[key]) == 0 {
		delete(lists, key)
	}
}

// Target returns what a volume has resolved to last.
func (x *targetIndex) Target(volume string) (resolvedTarget, bool) {
	t, ok := x.targets[volume]
	return t, ok
}

// Remember stores the target of a volume.
func (x *targetIndex) Remember(volume string, t resolvedTarget) {
	was, now := x.targets[volume].keys(), t.keys()
	x.targets[volume] = t
	if slices.Equal(was, now) {
		return
	}
	for _, key := range was {
		removeValue(x.volumes, key, volume)
	}
	for _, key := range now {
		x.volumes[key] = append(x.volumes[key], volume)
	}
}

// Update brings the index to a list of guests, in which an unchanged guest is the same pointer as before.
// Afterwards no volume's target is older than notBefore.
//
// isHere reports whether this node reaches a volume ID that a guest on a node names. resolve has to
// call Remember for a volume, unless its target is new enough.
func (x *targetIndex) Update(guests []*inventory.Guest, notBefore time.Time, isHere func(node, volume string) bool, resolve func(volume string, notBefore time.Time)) {
	old := x.guests
	for _, g := range guests {
		for len(old) > 0 && old[0] != g && old[0].VMID <= g.VMID {
			x.remove(old[0])
			old = old[1:]
		}
		if len(old) > 0 && old[0] == g {
			old = old[1:]
			continue
		}
		for _, m := range g.Mentions {
			if filepath.IsAbs(m.Volume) {
				x.withPaths[g.VMID] = true
			} else if isHere(g.Node, m.Volume) {
				resolve(m.Volume, x.refreshed)
				x.vmids[m.Volume] = append(x.vmids[m.Volume], g.VMID)
			}
		}
	}
	for _, g := range old {
		x.remove(g)
	}
	x.guests = guests
	if x.refreshed.Before(notBefore) {
		x.refreshed = time.Now()
		for volume := range x.vmids {
			resolve(volume, x.refreshed)
		}
	}
}

func (x *targetIndex) remove(g *inventory.Guest) {
	delete(x.withPaths, g.VMID)
	for _, m := range g.Mentions {
		removeValue(x.vmids, m.Volume, g.VMID)
	}
}

// Candidates returns the guests that may name a target, in the order of their VMIDs.
func (x *targetIndex) Candidates(guests *inventory.Index, wanted resolvedTarget) (all []*inventory.Guest) {
	var volumes []string
	for _, key := range wanted.keys() {
		volumes = append(volumes, x.volumes[key]...)
	}
	if wanted.Directory {
		for volume, t := range x.targets {
			if wanted.Contains(t) {
				volumes = append(volumes, volume)
			}
		}
	}
	vmids := append(slices.Collect(maps.Keys(x.withPaths)), wanted.VMID) // whose file may be on another node
	for _, volume := range volumes {
		vmids = append(vmids, x.vmids[volume]...)
	}
	slices.Sort(vmids)
	for _, vmid := range slices.Compact(vmids) {
		if g := guests.Find(vmid); g != nil {
			all = append(all, g)
		}
	}
	return all
}
