package methods

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/access"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
)

// forbidden is the refusal where no single privilege is missing.
var forbidden = &method.Refusal{Status: http.StatusForbidden, Text: "Permission check failed"}

type judge func(*method.Call) error

// both lets callers pass whom all judges let pass.
func both(all ...judge) func(*method.Call) error {
	return func(c *method.Call) error {
		for _, j := range all {
			if err := j(c); err != nil {
				return err
			}
		}
		return nil
	}
}

// either lets callers pass whom one judge lets pass.
func either(all ...judge) func(*method.Call) error {
	return func(c *method.Call) (err error) {
		for _, j := range all {
			if err = j(c); err == nil {
				return nil
			}
		}
		return err
	}
}

// self are users in what is about themselves. Their tokens are not.
func self(c *method.Call) error {
	if c.Caller == (access.Caller{User: c.Values["userid"]}) {
		return nil
	}
	return forbidden
}

// inRealm are those who may make users of the realm.
func inRealm(c *method.Call) error {
	id := c.Values["userid"]
	return c.May(method.Need{Path: "/access/realm/" + id[strings.LastIndex(id, "@")+1:], Privileges: []string{"Realm.AllocateUser"}})
}

// over are those who have one of the privileges over a user: over all groups, or over one
// that the user is in. If groups are set too, with a new user or in an update, it takes
// the privilege over each of them.
func (d domain) over(groups string, privileges ...string) func(*method.Call) error {
	return func(c *method.Call) error {
		id := c.Values["userid"]
		rules, err := d.Who.RulesFor(c)
		if err != nil {
			return err
		}
		all := method.Need{Path: "/access/groups", Privileges: privileges, Any: true}
		refusal := c.May(all)
		if groups != "create" && rules.Users[id] == nil {
			absent := absentUser(id)
			if refusal != nil {
				return method.Forbid(absent)
			}
			return absent
		}
		if refusal == nil {
			return nil
		}
		if groups != "" {
			given := schema.SplitList(c.Values["groups"])
			if len(given) == 0 {
				return refusal
			}
			for _, group := range given {
				if err := c.May(method.Need{Path: "/access/groups/" + group, Privileges: privileges, Any: true}); err != nil {
					return err
				}
			}
		}
		if groups == "create" || overMember(c, rules, id, privileges) {
			return nil
		}
		return refusal
	}
}

// absentUser is the answer about a user who does not exist, for a caller who may know that.
type absentUser string

func (id absentUser) Error() string { return fmt.Sprintf("no such user ('%s')", string(id)) }

// orAbsent lets a caller pass a judge that has nothing against the call but that the user does not exist.
func orAbsent(judge func(*method.Call) error) func(*method.Call) error {
	return func(c *method.Call) error {
		err := judge(c)
		if _, absent := errors.AsType[absentUser](err); absent {
			return nil
		}
		return err
	}
}

// overMember reports whether a caller has a privilege over a group that a user is in.
func overMember(c *method.Call, rules access.Rules, id string, privileges []string) bool {
	for name, g := range rules.Groups {
		if g.Users[id] && c.Can("/access/groups/"+name, privileges...) {
			return true
		}
	}
	return false
}

// grantsAll reports whether a caller could grant anything to anybody.
func grantsAll(c *method.Call) bool { return c.Can("/", "Permissions.Modify") }

// notRoot keeps root from those who could not be root anyway.
func notRoot(c *method.Call) error {
	if c.Values["userid"] == user.Root && self(c) != nil && !grantsAll(c) {
		return forbidden
	}
	return nil
}

// noMore keeps callers from privileges that they could not grant themselves: those of another
// user, through a token without privilege separation, and those of a token, through a new secret.
func (d domain) noMore(c *method.Call) error {
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return err
	}
	asks := c.Values["privsep"] == "0" || slices.Contains(schema.SplitList(c.Values["delete"]), "privsep")
	if has := rules.Users[c.Values["userid"]]; has != nil && has.Tokens[c.Values["tokenid"]] != nil {
		staysUnrestricted := !has.Tokens[c.Values["tokenid"]].Privsep && c.Values["privsep"] != "1"
		setsExpiry := c.Has("expire") || slices.Contains(schema.SplitList(c.Values["delete"]), "expire")
		asks = asks || c.Bool("regenerate") || (staysUnrestricted && setsExpiry)
	}
	if asks && self(c) != nil && !grantsAll(c) {
		return forbidden
	}
	return nil
}

// modifier is the need of who may grant something on a path: beside those who may
// everywhere, whoever may make such things.
func modifier(path string) method.Need {
	n := method.Need{Path: path, Privileges: []string{"Permissions.Modify"}, Any: true}
	for _, kind := range [][2]string{{"/storage/", "Datastore.Allocate"}, {"/vms/", "VM.Allocate"}, {"/pool/", "Pool.Allocate"}, {"/sdn/", "SDN.Allocate"}} {
		if strings.HasPrefix(path, kind[0]) {
			n.Privileges = append(n.Privileges, kind[1])
		}
	}
	return n
}

// mayGrant refuses who may not give roles on a path, or would give more than they have.
func (d domain) mayGrant(c *method.Call) error {
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return err
	}
	path, ok := user.NormalizePath(c.Values["path"])
	if !ok {
		return method.BadParameter(map[string]string{"path": fmt.Sprintf("invalid ACL path '%s'", c.Values["path"])})
	}
	if err := c.May(modifier(path)); err != nil {
		return err
	}
	own := rules.Privileges(c.Caller, path)
	if _, all := own["Permissions.Modify"]; all {
		return nil
	}
	removed := c.Values["delete"] == "1"
	for _, role := range schema.SplitList(c.Values["roles"]) {
		privileges := rules.Role(role)
		enough := role != "NoAccess"
		for _, name := range privileges {
			propagates, has := own[name]
			enough = enough && has && (removed || propagates || c.Values["propagate"] == "0")
		}
		if !enough {
			return method.BadParameter(map[string]string{"role": fmt.Sprintf("role '%s' - requires 'Permissions.Modify' or superset of privileges.", role)})
		}
	}
	return nil
}

// members refuses who may not decide about the guests, storages and networks that are to join a
// pool or leave it, or about the pool that a guest is taken from.
func (d domain) members(c *method.Call) error {
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return err
	}
	for _, id := range schema.SplitList(c.Values["vms"]) {
		if err := c.May(modifier("/vms/" + id)); err != nil {
			return err
		}
		vmid, err := strconv.Atoi(id)
		if before := rules.VMs[vmid]; err == nil && before != "" && c.Values["delete"] != "1" {
			if err := c.May(method.Need{Path: "/pool/" + before, Privileges: []string{"Pool.Allocate"}}); err != nil {
				return err
			}
		}
	}
	for _, id := range schema.SplitList(c.Values["storage"]) {
		if err := c.May(modifier("/storage/" + id)); err != nil {
			return err
		}
	}
	for _, member := range schema.SplitList(c.Values["network"]) {
		if err := mayPoolNetwork(c, rules, member); err != nil {
			return err
		}
	}
	return nil
}

// mayPoolNetwork refuses who may not decide about a network. To add all tags of a VNet, the privilege has to reach them.
func mayPoolNetwork(c *method.Call, rules access.Rules, member string) error {
	n, _ := user.ParseNetwork(member) // the parameter has that format
	if err := c.May(modifier(n.Path())); err != nil {
		return err
	}
	if n.Tag != user.AllTags || c.Values["delete"] == "1" || c.Can(n.Path(), "Permissions.Modify") {
		return nil
	}
	if propagates := rules.Privileges(c.Caller, n.Path())["SDN.Allocate"]; !propagates {
		return method.Forbid(fmt.Errorf("adding '%s' needs Permissions.Modify on %s, or SDN.Allocate with propagation", member, n.Path()))
	}
	return nil
}
