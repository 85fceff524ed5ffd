package format

import (
	"path"
	"strings"

	"etcpve/cfs/format/user"
)

// aclPaths are the paths of access control lists that name an object. Rights may be granted
// before the object exists.
var aclPaths = []struct {
	prefix   string
	to       Kind
	onDelete OnDelete
}{
	{"vms", Guest, Remove},
	{"storage", Storage, Remove},
	{"pool", Pool, Remove},
	{"nodes", Node, Warn},
	{"access/groups", Group, Remove},
	{"access/realm", Realm, Warn},
	{"mapping/pci", PCIMapping, Warn},
	{"mapping/usb", USBMapping, Warn},
	{"mapping/dir", DirectoryMapping, Warn},
}

func (s *scanner) users() {
	for _, r := range user.ParseDocument(s.content).Records() {
		fields := append(s.line(r.Line, r.Kind).fields(":")[1:], make([]span, 5)...) // missing fields are empty
		name := fields[0]
		s.at.Owner = name.text
		switch r.Kind {
		case "user":
			s.define(User, name.text)
			if at := strings.LastIndexByte(name.text, '@'); at >= 0 {
				s.refer(Realm, name.slice(at+1, len(name.text)), Warn, Optional, removal{})
			}
		case "token":
			s.define(Token, name.text)
			owner := name
			if at := strings.LastIndexByte(name.text, '!'); at >= 0 { // a user's name may have one too
				owner = name.slice(0, at)
			}
			s.refer(User, owner, Remove, Required, s.thisLine())
		case "role":
			s.define(Role, name.text)
		case "group":
			s.define(Group, name.text)
			s.members(User, fields[1])
		case "pool":
			for pool := name.text; pool != "." && pool != "/"; pool = path.Dir(pool) { // a nested pool implies its parents
				s.define(Pool, pool)
			}
			s.members(Guest, fields[2])
			s.members(Storage, fields[3])
			s.networks(fields[4])
		case "acl":
			s.acl(fields[1], fields[2], fields[3])
		}
	}
}

// members notes the members of a group or pool, which may become empty.
func (s *scanner) members(kind Kind, list span) {
	items := list.items()
	for _, item := range items {
		s.refer(kind, item, Remove, Optional, fromList(items, item, removal{from: item.start, to: item.end()}))
	}
}

// networks notes the VNets among the members of a pool. The apply of the SDN removes those of a deleted VNet.
func (s *scanner) networks(list span) {
	for _, item := range list.items() {
		if n, ok := user.ParseNetwork(item.text); ok {
			at := len("vnet/" + n.Zone + "/")
			s.refer(VNet, item.slice(at, at+len(n.VNet)), Warn, Optional, removal{})
		}
	}
}

func (s *scanner) acl(where, who, roles span) {
	s.at.Owner, _ = user.NormalizePath(where.text)
	for _, p := range aclPaths {
		name, below := strings.CutPrefix(s.at.Owner, "/"+p.prefix+"/")
		if p.to != Pool {
			name, _, _ = strings.Cut(name, "/")
		}
		if i := strings.LastIndex(where.text, name); below && i >= 0 {
			s.refer(p.to, where.slice(i, i+len(name)), p.onDelete, Optional, s.thisLine())
		}
	}
	items := who.items()
	for _, item := range items {
		kind := User
		name, isGroup := item.cutPrefix("@")
		if isGroup {
			kind = Group
		} else if _, _, isToken := user.CutToken(item.text); isToken {
			kind = Token
		}
		s.refer(kind, name, Remove, Required, fromList(items, item, s.thisLine()))
	}
	s.setting(key{to: Role, onDelete: Remove, need: Required}, roles, s.thisLine())
}

func (s *scanner) passwords() {
	for _, l := range s.lines {
		if name, _, ok := s.line(l.Number, "").trimmed().cut(":"); ok && !strings.HasPrefix(name.text, "#") {
			s.refer(User, span{name.text + "@pve", name.start}, Remove, Optional, s.thisLine())
			s.Refers[len(s.Refers)-1].name = name
		}
	}
}

func (s *scanner) tokenSecrets() {
	for _, l := range s.lines {
		id, _, _ := s.line(l.Number, "").trimmed().cut(" ")
		if _, _, ok := user.CutToken(id.text); ok { // any other word might be a secret
			s.refer(Token, id, Remove, Optional, s.thisLine())
		}
	}
}
