package trash

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
)

// userLines is the syntax of user.cfg: a permission is one role of one user, group or token.
type userLines struct{}

func isACLOf(r user.Record, vmid uint32) bool {
	path, _ := user.NormalizePath(r.Field(1))
	return r.Kind == aclKey && path == fmt.Sprint("/vms/", vmid)
}

func (userLines) find(text string, vmid uint32) (all []Membership) {
	for _, r := range user.ParseDocument(text).Records() {
		if r.Kind == poolKey && slices.Contains(schema.SplitList(r.Field(2)), fmt.Sprint(vmid)) {
			all = append(all, Membership{File: user.File, Key: poolKey, Owner: r.Field(0)})
		}
		if !isACLOf(r, vmid) {
			continue
		}
		for _, who := range schema.SplitList(r.Field(2)) {
			for _, role := range schema.SplitList(r.Field(3)) {
				all = append(all, Membership{user.File, aclKey, who, role, r.Field(0)})
			}
		}
	}
	return all
}

func (u userLines) remove(text string, vmid uint32, m Membership) string {
	all := u.find(text, vmid)
	if !slices.ContainsFunc(all, m.isSame) {
		return text
	}
	if m.Key == poolKey {
		return editPool(text, m.Owner, func(members []string) []string {
			return slices.DeleteFunc(members, func(id string) bool { return id == fmt.Sprint(vmid) })
		})
	}
	d := user.ParseDocument(text)
	d.Remove(aclKey, func(r user.Record) bool {
		return isACLOf(r, vmid) && slices.Contains(schema.SplitList(r.Field(2)), m.Owner) && slices.Contains(schema.SplitList(r.Field(3)), m.Value)
	})
	text = d.String()
	for _, other := range all { // a line may have granted more than this
		if other.Key == aclKey && !other.isSame(m) {
			text, _ = u.add(text, other, vmid, vmid) // which fails only for pools
		}
	}
	return text
}

func (u userLines) add(text string, m Membership, _, vmid uint32) (string, error) {
	all := u.find(text, vmid)
	if slices.ContainsFunc(all, m.isSame) {
		return text, nil
	}
	if m.Key == aclKey {
		return endLine(text) + fmt.Sprintf("acl:%s:/vms/%d:%s:%s:\n", m.Text, vmid, m.Owner, m.Value), nil
	}
	if i := slices.IndexFunc(all, func(m Membership) bool { return m.Key == poolKey }); i >= 0 {
		return text, fmt.Errorf("the guest is in pool '%s' now", all[i].Owner)
	}
	return editPool(text, m.Owner, func(members []string) []string { return withMember(members, fmt.Sprint(vmid)) }), nil
}

func editPool(text, name string, change func(members []string) []string) string {
	d := user.ParseDocument(text)
	for _, r := range d.Records() {
		if r.Kind == poolKey && r.Field(0) == name {
			d.Set(poolKey, name, r.Field(1), strings.Join(change(schema.SplitList(r.Field(2))), ","), r.Field(3))
		}
	}
	return d.String()
}

func subjectOf(who string) format.Object {
	if group, isGroup := strings.CutPrefix(who, "@"); isGroup {
		return format.Object{Kind: format.Group, ID: group}
	}
	if _, _, isToken := user.CutToken(who); isToken {
		return format.Object{Kind: format.Token, ID: who}
	}
	return format.Object{Kind: format.User, ID: who}
}

// checkSurvivors refuses a membership whose user, token, group, role or pool is not the one that
// the entry knew: a new one of the same name inherits nothing.
func (b Bin) checkSurvivors(text string, e Entry, m Membership) error {
	objects := []format.Object{{Kind: format.Pool, ID: m.Owner}}
	if m.Key == aclKey {
		objects = []format.Object{subjectOf(m.Owner), {Kind: format.Role, ID: m.Value}}
	}
	records, err := accessRecords(b.View)
	if err != nil {
		return err
	}
	now := format.Scan(user.File, text)
	for _, o := range objects {
		isReplaced := records.IsReplacedSince(kept.Type(o.Kind).Named(o.ID), e.Time.Unix())
		exists := slices.ContainsFunc(now.Defines, func(d format.Definition) bool { return d.Object == o })
		if !o.IsBuiltin() && (!exists || isReplaced) {
			return fmt.Errorf("%s was deleted", o)
		}
	}
	return nil
}

// passRestrictions lets the NoAccess entries of deleted groups and pools bind the same users under a
// guest's new VMID. The records of those objects name the guest by its number.
func (b Bin) passRestrictions(from, to uint32) error {
	old, now := fmt.Sprint("/vms/", from), fmt.Sprint("/vms/", to)
	if from == to {
		return nil
	}
	return b.editAccessRecords(from, func(records *kept.Records) {
		for _, r := range records.List {
			if slices.Contains(r.Members, old) && !slices.Contains(r.Members, now) {
				r.Members = append(r.Members, now)
			}
			for _, e := range r.Entries {
				g, propagate, _ := e.Grant()
				moved := kept.ACL(user.Grant{Path: now, Who: g.Who, Role: g.Role}, propagate)
				if g.Path == old && e.IsNoAccess() && !slices.Contains(r.Entries, moved) {
					r.Entries = append(r.Entries, moved)
				}
			}
		}
	})
}

func accessRecords(v *view.View) (*kept.Records, error) {
	content, e1 := v.Text(kept.AccessFile)
	records, e2 := kept.ParseRecords([]byte(content))
	return records, errors.Join(e1, e2)
}

// editAccessRecords changes the records of deleted objects, unless none of them names a VMID.
func (b Bin) editAccessRecords(vmid uint32, change func(*kept.Records)) error {
	content, err := b.View.Text(kept.AccessFile)
	if err != nil || !strings.Contains(content, fmt.Sprint("/vms/", vmid)) {
		return err
	}
	return b.Files.Edit(kept.AccessFile, func(content []byte) ([]byte, error) {
		records, err := kept.ParseRecords(content)
		if err != nil {
			return nil, err
		}
		change(records)
		return records.Bytes(), nil
	})
}

// ConfirmPool lets a guest's place in a pool count, although an earlier guest with its VMID had the same.
func (b Bin) ConfirmPool(vmid uint32, pool string) error {
	return b.confirmRights(vmid, []Membership{{File: user.File, Key: poolKey, Owner: pool}})
}

// confirmRights does that for all memberships in user.cfg.
func (b Bin) confirmRights(vmid uint32, all []Membership) error {
	entries := map[kept.Entry]bool{}
	for _, m := range all {
		entries[m.entry(vmid)] = true
	}
	return b.editAccessRecords(vmid, func(r *kept.Records) { r.ConfirmForGuests(entries) })
}

// withoutHeldBack leaves out the rights of earlier guests, which a restore or a new VMID would put in force.
func withoutHeldBack(v *view.View, vmid uint32, all []Membership) []Membership {
	records, err := accessRecords(v)
	if err != nil {
		return all // nobody has any right while the records are unreadable
	}
	held := records.HeldBack()
	return slices.DeleteFunc(all, func(m Membership) bool { return held[m.entry(vmid)] })
}

// entry returns a guest's membership as an entry of user.cfg, and "" if it is in another file.
func (m Membership) entry(vmid uint32) kept.Entry {
	switch {
	case m.File != user.File:
		return ""
	case m.Key == poolKey:
		return kept.PoolMember(m.Owner, fmt.Sprint(vmid))
	}
	return kept.ACL(user.Grant{Path: fmt.Sprint("/vms/", vmid), Who: m.Owner, Role: m.Value}, m.Text != "" && m.Text != "0")
}

// Denies reports whether the entry has a NoAccess permission for a user, or for a group of that user.
func (e Entry) Denies(name string, v *view.View) bool {
	users, err := v.Users()
	return name != user.Root && slices.ContainsFunc(e.Memberships, func(m Membership) bool {
		group, isGroup := strings.CutPrefix(m.Owner, "@")
		return m.isDenial() && (err != nil || m.Owner == name || isGroup && users.Users[name] != nil && users.Users[name].Groups[group])
	})
}

// IsRemover reports whether a user or token has destroyed an entry's guest or removed its volume. A user
// answers for their tokens. One who was deleted since, and whose name somebody else has now, does not count.
func (b Bin) IsRemover(e Entry, who string) bool {
	owner, _, _ := strings.Cut(e.User, "!")
	if e.Reason != Destroyed && e.Reason != VolumeRemoved || who != e.User && who != owner {
		return false
	}
	records, err := accessRecords(b.View)
	isReplaced := func(o format.Object) bool {
		return records.IsReplacedSince(kept.Type(o.Kind).Named(o.ID), e.Time.Unix())
	}
	return err == nil && !isReplaced(subjectOf(owner)) && !isReplaced(subjectOf(who))
}

// Pool returns the pool that the entry's guest was in, or "".
func (e Entry) Pool() string {
	for _, m := range e.Memberships {
		if m.File == user.File && m.Key == poolKey {
			return m.Owner
		}
	}
	return ""
}

// Grants reports whether the entry has a permission for a user, or for a group of that user.
func (e Entry) Grants(name string, v *view.View) bool {
	users, err := v.Users()
	return err == nil && slices.ContainsFunc(e.Memberships, func(m Membership) bool {
		group, isGroup := strings.CutPrefix(m.Owner, "@")
		isMeant := m.Owner == name || isGroup && users.Users[name] != nil && users.Users[name].Groups[group]
		return m.Key == aclKey && !m.isDenial() && isMeant
	})
}
