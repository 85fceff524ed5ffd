package user

import (
	"fmt"
	"maps"
	"slices"
)

// Changes describes the difference between two configurations for the cluster log, permissions
// first. It quotes names, but no comment or key.
func Changes(before, after *Config) []string {
	grants := grantChanges(before.Grants(), after.Grants())
	var all changes
	compare(&all, "role", before.Roles, after.Roles, func(name string, was, is map[string]bool) {
		all.addMembers(was, is, "privilege '%s'", "role '"+name+"'")
	})
	compare(&all, "user", before.Users, after.Users, all.addUser)
	compare(&all, "group", before.Groups, after.Groups, func(name string, was, is *Group) {
		all.addMembers(orZero(was).Users, is.Users, "user '%s'", "group '"+name+"'")
	})
	compare(&all, "pool", before.Pools, after.Pools, func(name string, was, is *Pool) {
		all.addMembers(guestNames(orZero(was).VMs), guestNames(is.VMs), "guest %s", "pool '"+name+"'")
		all.addMembers(orZero(was).Storages, is.Storages, "storage '%s'", "pool '"+name+"'")
		all.addMembers(orZero(was).Networks, is.Networks, "network '%s'", "pool '"+name+"'")
	})
	return append(grants, all...)
}

type changes []string

func (c *changes) add(format string, args ...any) { *c = append(*c, fmt.Sprintf(format, args...)) }

func grantChanges(before, after map[Grant]bool) (all changes) {
	for g, propagate := range after {
		if had, was := before[g]; !was || had != propagate {
			all.add("granted role '%s' on '%s' to '%s' (propagate=%s)", g.Role, g.Path, g.Who, flag(propagate))
		}
	}
	for g := range before {
		if _, stays := after[g]; !stays {
			all.add("revoked role '%s' on '%s' from '%s'", g.Role, g.Path, g.Who)
		}
	}
	slices.Sort(all)
	return all
}

// compare notes the objects of one kind that were added or deleted, and calls inspect for each
// that exists afterwards. A new object was the zero value before.
func compare[T any](c *changes, kind string, before, after map[string]T, inspect func(name string, was, is T)) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		was, existed := before[name]
		if !existed {
			c.add("added %s '%s'", kind, name)
		}
		inspect(name, was, after[name])
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, stays := after[name]; !stays {
			c.add("deleted %s '%s'", kind, name)
		}
	}
}

func (c *changes) addUser(name string, was, is *User) {
	if was != nil && was.Enable != is.Enable {
		c.add("%s user '%s'", map[bool]string{true: "enabled", false: "disabled"}[is.Enable], name)
	}
	if was != nil && was.Expire != is.Expire {
		c.add("changed user '%s' (expire=%d)", name, is.Expire)
	}
	compare(c, "token", fullNames(name, orZero(was).Tokens), fullNames(name, is.Tokens), func(id string, was, is *Token) {
		if was != nil && (was.Privsep != is.Privsep || was.Expire != is.Expire) {
			c.add("changed token '%s' (privsep=%s, expire=%d)", id, flag(is.Privsep), is.Expire)
		}
	})
}

func (c *changes) addMembers(before, after map[string]bool, member, container string) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if !before[name] {
			c.add("added "+member+" to %s", name, container)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if !after[name] {
			c.add("removed "+member+" from %s", name, container)
		}
	}
}

func fullNames(owner string, tokens map[string]*Token) map[string]*Token {
	all := map[string]*Token{}
	for id, t := range tokens {
		all[owner+"!"+id] = t
	}
	return all
}

func guestNames(vmids map[int]bool) map[string]bool {
	all := map[string]bool{}
	for vmid := range vmids {
		all[fmt.Sprint(vmid)] = true
	}
	return all
}

func orZero[T any](p *T) *T {
	if p == nil {
		return new(T)
	}
	return p
}
