package users

import (
	"maps"

	"etcpve/cfs/format/rights"
	"etcpve/cfs/layout"
)

// known is what the judge has said about all users. It is never changed.
type known struct {
	names   map[uint32]string
	may     map[uint32]*grants // by user; many have the same
	all     rightsOf           // what some user may
	classOf map[string]int     // by path
}

// rightsOf are what somebody may do, by path.
type rightsOf map[string]uint32

// grants are the rights of some users. A path that is listed overrides its class.
type grants struct {
	paths   rightsOf
	classes map[int]uint32
}

func (k *known) bitsOf(uid uint32, path string) uint32 {
	g := k.may[uid]
	if g == nil {
		return 0
	}
	bits, listed := g.paths[path]
	if class, ok := k.classOf[path]; ok && !listed {
		return g.classes[class]
	}
	return bits
}

// newKnown returns nil if there are no users.
func newKnown(a rights.Answer) *known {
	k := &known{names: map[uint32]string{}, may: map[uint32]*grants{}, all: rightsOf{}, classOf: map[string]int{}}
	dirs := map[int]map[string]bool{} // of each class
	for class, paths := range a.Classes {
		dirs[class] = map[string]bool{}
		for _, path := range paths {
			if dir, _ := layout.Split(path); !layout.IsPrivate(path) {
				k.classOf[path], dirs[class][dir] = class, true
			}
		}
	}
	var all []*grants
	for _, some := range a.Users {
		g := newGrants(some, dirs)
		all = append(all, g)
		for uid, name := range some.Names {
			if uid != 0 {
				k.names[uid], k.may[uid] = name, g
			}
		}
	}
	if len(k.names) == 0 {
		return nil
	}
	k.unite(all, Read)
	k.unite(all, Write)
	return k
}

func newGrants(some rights.Users, dirs map[int]map[string]bool) *grants {
	g := &grants{rightsOf{}, map[int]uint32{}}
	for _, path := range some.Except {
		g.paths[path] = 0
	}
	for _, path := range some.Read {
		g.paths[path] |= Read
	}
	for _, path := range some.Write {
		dir, _ := layout.Split(path)
		g.paths[path] |= Write
		g.paths[dir] |= Write // where editors put the new file, before it takes the name
	}
	for _, class := range some.ReadClasses {
		g.classes[class] |= Read
	}
	for _, class := range some.WriteClasses {
		g.classes[class] |= Write
		for dir := range dirs[class] {
			g.paths[dir] |= Write
		}
	}
	maps.DeleteFunc(g.paths, func(path string, _ uint32) bool { return layout.IsPrivate(path) })
	return g
}

// unite sets a bit for each path on which at least one user has it.
func (k *known) unite(all []*grants, bit uint32) {
	holders, overridden := map[int]int{}, map[string]int{}
	for _, g := range all {
		for class, bits := range g.classes {
			if bits&bit != 0 {
				holders[class]++
			}
		}
		for path, bits := range g.paths {
			if bits&bit != 0 {
				k.all[path] |= bit
			} else if class, ok := k.classOf[path]; ok && g.classes[class]&bit != 0 {
				overridden[path]++
			}
		}
	}
	for path, class := range k.classOf {
		if holders[class] > overridden[path] {
			k.all[path] |= bit
		}
	}
}

func (k *known) bits() rightsOf {
	if k == nil {
		return nil
	}
	return k.all
}
