package trash

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/backupcron"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// A Membership is one reference to a guest in a file that many guests share.
type Membership struct {
	File  string
	Key   string // aclKey, poolKey, sectionKey, or the key of the list that names the guest
	Owner string // the user, group or token; the pool; the section; the job's line without its guests
	Value string // the role, or the guest as the list spells it
	Text  string // whether a role propagates, the section that goes with the guest, or the forwarded port
}

// Keys of memberships that are no list in a section.
const (
	aclKey     = "acl"
	poolKey    = "pool"
	sectionKey = "section"
)

func (m Membership) isSame(other Membership) bool { m.Text = other.Text; return m == other }

func (m Membership) isDenial() bool { return m.Key == aclKey && m.Value == "NoAccess" }

// isInList reports whether the guest is one of the members of a job or rule.
func (m Membership) isInList() bool {
	return m.File != user.File && m.File != inherited.File && m.Key != sectionKey && m.Key != forwardKey
}

// String describes the membership in messages.
func (m Membership) String() string {
	switch m.Key {
	case aclKey:
		return fmt.Sprintf("permission %s of %s in %s", m.Value, m.Owner, m.File)
	case poolKey, sectionKey:
		return fmt.Sprintf("%s '%s' in %s", m.Key, m.Owner, m.File)
	}
	return fmt.Sprintf("%s of '%s' in %s", m.Key, m.Owner, m.File)
}

// encode returns the fields separated by blanks, in quotes where they need them.
func (m Membership) encode() string {
	fields := []string{m.File, m.Key, m.Owner, m.Value, m.Text}
	for fields[len(fields)-1] == "" {
		fields = fields[:len(fields)-1]
	}
	for i, field := range fields {
		if quoted := strconv.Quote(field); field == "" || strings.Contains(field, " ") || quoted != `"`+field+`"` {
			fields[i] = quoted
		}
	}
	return strings.Join(fields, " ")
}

func decodeMembership(text string) (m Membership, err error) {
	for _, field := range []*string{&m.File, &m.Key, &m.Owner, &m.Value, &m.Text} {
		if text = strings.TrimSpace(text); !strings.HasPrefix(text, `"`) {
			*field, text, _ = strings.Cut(text, " ")
			continue
		}
		quoted, err := strconv.QuotedPrefix(text)
		if err != nil {
			return m, errors.New("a quoted field is not closed")
		}
		*field, _ = strconv.Unquote(quoted) // it is a quoted string
		text = text[len(quoted):]
	}
	if !slices.Contains(attachment.SharedFiles(), m.File) || m.Owner == "" {
		return m, fmt.Errorf("expected a file that refers to guests (%s), a key and a name", strings.Join(attachment.SharedFiles(), ", "))
	}
	return m, nil
}

// A syntax finds, removes and adds the memberships of a guest in the text of one shared file.
type syntax interface {
	find(text string, vmid uint32) []Membership
	remove(text string, vmid uint32, m Membership) string
	// add makes a guest a member, under its old VMID or another one. Adding it twice changes nothing.
	add(text string, m Membership, old, now uint32) (string, error)
}

func syntaxOf(file string) syntax {
	switch file {
	case user.File:
		return userLines{}
	case backupcron.File:
		return cronLines{}
	case sdn.SubnetsFile, sdn.RunningFile:
		return forwardLines{file}
	case inherited.File:
		return inheritedLines{}
	}
	return sections{file}
}

// Memberships returns the references to a guest in the shared files.
func (b Bin) Memberships(vmid uint32) ([]Membership, error) { return membershipsOf(b.View, vmid) }

func membershipsOf(v *view.View, vmid uint32) (all []Membership, err error) {
	for _, file := range attachment.SharedFiles() {
		text, err := v.Text(file)
		if err != nil {
			return nil, err
		}
		if strings.Contains(text, fmt.Sprint(vmid)) {
			all = append(all, syntaxOf(file).find(text, vmid)...)
		}
	}
	return withoutHeldBack(v, vmid, all), nil
}

// editShared applies a change for each membership, with one save of each file.
func (b Bin) editShared(all []Membership, change func(text string, m Membership) string) error {
	for _, file := range attachment.SharedFiles() {
		if !slices.ContainsFunc(all, func(m Membership) bool { return m.File == file }) {
			continue
		}
		err := b.Files.Edit(file, func(old []byte) ([]byte, error) {
			text := string(old)
			for _, m := range all {
				if m.File == file {
					text = change(text, m)
				}
			}
			return []byte(text), nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// removeMemberships first adds to the entry the text of a job or rule that goes with the guest as its
// last member. That is known only now: other members may have left since the entry was written.
func (b Bin) removeMemberships(e Entry) (err error) {
	failure := b.editShared(e.Memberships, func(text string, m Membership) string {
		s := syntaxOf(m.File)
		if m.isInList() && m.Text == "" {
			found := s.find(text, e.VMID)
			if i := slices.IndexFunc(found, m.isSame); i >= 0 && found[i].Text != "" {
				if err = errors.Join(err, b.updateMembership(e, found[i])); err != nil {
					return text
				}
			}
		}
		return s.remove(text, e.VMID, m)
	})
	return errors.Join(err, failure)
}

func (b Bin) updateMembership(e Entry, m Membership) error {
	_, err := b.Update(e, func(e *Entry) {
		if i := slices.IndexFunc(e.Memberships, m.isSame); i >= 0 {
			e.Memberships[i] = m
		}
	})
	return pvefs.IgnoreMissing(err)
}

// textOfEmptied returns the text of a job or rule that went into the trash with another guest, as it
// would be with the guest of a membership alone. It is "" if no entry has it.
func (b Bin) textOfEmptied(m Membership, vmid uint32) string {
	for g := range b.allEntries() {
		i := slices.IndexFunc(g.Memberships, func(other Membership) bool {
			return other.File == m.File && other.Key == m.Key && other.Owner == m.Owner && other.Text != ""
		})
		if i < 0 {
			continue
		}
		if m.File == backupcron.File {
			_, line := format.Renamed(m.File, g.Memberships[i].Text, format.GuestObject(g.VMID), fmt.Sprint(vmid))
			return line
		}
		if d := section.ParseDocument(g.Memberships[i].Text, ""); d.Set(m.Owner, m.Key, m.Value) == nil {
			return d.String()
		}
	}
	return ""
}

// addMemberships leaves out, with a warning, those whose user, pool or job has been deleted.
func (b Bin) addMemberships(e Entry, to layout.Guest) error {
	if err := errors.Join(b.passRestrictions(e.VMID, to.VMID), b.confirmRights(to.VMID, e.Memberships)); err != nil {
		return err
	}
	return b.editShared(e.Memberships, func(text string, m Membership) string {
		after, err := syntaxOf(m.File).add(text, m, e.VMID, to.VMID)
		if errors.Is(err, errDeleted) && m.isInList() && m.Text == "" {
			m.Text = b.textOfEmptied(m, e.VMID)
			after, err = syntaxOf(m.File).add(text, m, e.VMID, to.VMID)
		}
		if err == nil && m.File == user.File && !m.isDenial() {
			err = b.checkSurvivors(text, e, m)
		}
		if err != nil {
			b.warnf("guest %d: %s is not restored: %s", to.VMID, m, err)
			return text
		}
		return after
	})
}

// ChangedMembers returns the VMIDs whose memberships differ between two texts of a file.
func ChangedMembers(file, before, after string) (vmids []uint32) {
	if !slices.Contains(attachment.SharedFiles(), file) {
		return nil
	}
	count := map[string]int{}
	for sign, text := range map[int]string{-1: before, 1: after} {
		lines := strings.Split(text, "\n")
		for _, r := range format.Scan(file, text).Refers {
			if r.To.Kind == format.Guest && r.Line > 0 && r.Line <= len(lines) {
				count[r.To.ID+" "+r.Owner+" "+lines[r.Line-1]] += sign
			}
		}
	}
	for key, n := range count {
		id, _, _ := strings.Cut(key, " ")
		if vmid, ok := layout.ParseVMID(id); ok && n != 0 {
			vmids = append(vmids, vmid)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(vmids)))
}

// WithoutNewMemberships returns the text after a change of a shared file, without the memberships
// that the change gives to a VMID.
func WithoutNewMemberships(file, before, after string, vmid uint32) string {
	if !slices.Contains(attachment.SharedFiles(), file) {
		return after
	}
	s := syntaxOf(file)
	had := s.find(before, vmid)
	for _, m := range s.find(after, vmid) {
		if !slices.ContainsFunc(had, m.isSame) {
			after = s.remove(after, vmid, m)
		}
	}
	return after
}
