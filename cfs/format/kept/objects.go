package kept

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/user"
)

// The files beside user.cfg that define objects which its entries name.
const (
	RealmFile   = "domains.cfg"
	StorageFile = "storage.cfg"
	VNetFile    = sdn.RunningFile // a VNet is deleted when that is applied
)

// DefinesObjects reports whether deletions from a file are recorded.
func DefinesObjects(file string) bool {
	return file == user.File || file == RealmFile || file == StorageFile || file == VNetFile
}

// A Type is a type of object in those files.
type Type string

// The types of objects.
const (
	User  Type = "user"
	Token Type = "token"
	Group Type = "group"
	Role  Type = "role"
	Pool  Type = "pool"
	Realm Type = "realm"

	Storage Type = "storage"
	VNet    Type = "vnet"  // named ZONE/VNET; only the members of pools refer to it
	Guest   Type = "guest" // named by its VMID; it has a file of its own
)

// IsResource reports whether entries may be written for such an object before it exists, and have a meaning meanwhile.
func (t Type) IsResource() bool { return t == Storage || t == VNet }

// An Object is a type and a name: "user:ann@pve".
type Object string

// Named returns the object of that type and name.
func (t Type) Named(name string) Object { return Object(string(t) + ":" + name) }

// Type returns the object's type.
func (o Object) Type() Type { t, _, _ := strings.Cut(string(o), ":"); return Type(t) }

// Name returns the object's name.
func (o Object) Name() string { _, name, _ := strings.Cut(string(o), ":"); return name }

// File returns the file that defines objects of that type.
func (o Object) File() string {
	switch o.Type() {
	case Realm:
		return RealmFile
	case Storage:
		return StorageFile
	case VNet:
		return VNetFile
	}
	return user.File
}

// A Definition is what a file says about an object.
type Definition struct {
	Text    string   // without the blanks that do not count
	Members []string // a group's users, a role's privileges, or a pool's networks and the ACL paths of its guests and storages
}

// Digest identifies a version of a file or a definition.
func Digest(content string) string {
	sum := sha256.Sum256([]byte(content))
	return hex.EncodeToString(sum[:12])
}

// Defined returns the objects that a file defines, with those that always exist but for
// the built-in roles.
func Defined(file, content string) map[Object]Definition {
	switch file {
	case RealmFile:
		return definedSections(Realm, content, "pam", "pve")
	case StorageFile:
		return definedSections(Storage, content, "local")
	case VNetFile:
		return definedVNets(content)
	}
	all := map[Object]Definition{User.Named(user.Root): {}}
	records := user.ParseDocument(content).Records()
	for _, r := range records {
		t, d := Type(r.Kind), Definition{Text: textOf(r)}
		switch t {
		case Group, Role:
			d.Members = schema.SplitList(r.Field(1))
			fallthrough
		case User, Token:
			if _, builtIn := user.Builtin(r.Field(0)); t != Role || !builtIn {
				all[t.Named(r.Field(0))] = d
			}
		case Pool:
			addPool(all, r)
		}
	}
	for o := range all {
		if o.Type() != Token {
			continue
		}
		owner, _, _ := user.CutToken(o.Name())
		if _, exists := all[User.Named(owner)]; !exists {
			delete(all, o)
		}
	}
	return all
}

func textOf(r user.Record) string { return strings.TrimRight(strings.Join(r.Fields, ":"), ":") }

// WasDefinedBy reports whether a line of user.cfg is the last one that the deleted object had.
func (r *Record) WasDefinedBy(line user.Record) bool { return r.Line == Digest(textOf(line)) }

func vnetIn(zone, name string) Object { return VNet.Named(zone + "/" + name) }

// definedVNets returns the VNets of the applied SDN configuration. An unreadable one has none.
func definedVNets(content string) map[Object]Definition {
	all := map[Object]Definition{}
	applied, err := sdn.ParseRunning(content)
	if err != nil {
		return all
	}
	for _, v := range applied.VNets {
		all[vnetIn(v.Zone, v.ID)] = Definition{Text: fmt.Sprint(v.Values)}
	}
	return all
}

// addPool adds the members of a pool to it and to the pools around it, which exist without a line.
func addPool(all map[Object]Definition, r user.Record) {
	for name := r.Field(0); name != "." && name != "/"; name = path.Dir(name) {
		d := all[Pool.Named(name)]
		for _, vmid := range schema.SplitList(r.Field(2)) {
			d.Members = append(d.Members, "/vms/"+vmid)
		}
		for _, storage := range schema.SplitList(r.Field(3)) {
			d.Members = append(d.Members, "/storage/"+storage)
		}
		d.Members = append(d.Members, schema.SplitList(r.Field(4))...)
		all[Pool.Named(name)] = d
	}
}

func definedSections(t Type, content string, builtIn ...string) map[Object]Definition {
	all := map[Object]Definition{}
	for _, name := range builtIn {
		all[t.Named(name)] = Definition{}
	}
	lines := strings.Split(content, "\n")
	sections := section.ParseDocument(content, "").Sections
	for i, s := range sections {
		end := len(lines)
		if i+1 < len(sections) {
			end = sections[i+1].Line - 1
		}
		all[t.Named(s.ID)] = Definition{Text: strings.Join(strings.Fields(strings.Join(lines[s.Line-1:end], " ")), " ")}
	}
	return all
}
