package inventory

import (
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestBackupMarksFollowTheirVolumes(t *testing.T) {
	spell := strings.NewReplacer("NEW", "a:vm-100-disk-1", "OLD", "a:vm-100-disk-2", "COPY", "b:vm-100-disk-0").Replace
	summary := func(text string) Summary {
		c, _ := guest.Parse(layout.LXC, 100, spell(text))
		return Summarize(c)
	}
	const both = "mp0: NEW,mp=/a\nmp1: OLD,mp=/b\n"
	for _, c := range []struct{ name, before, after, want string }{
		{"a move", both, "mp0: COPY,mp=/a\nmp1: OLD,mp=/b\nunused0: NEW\n", "NEW COPY"},
		{"a move of an old volume", both, "mp0: NEW,mp=/a\nmp1: COPY,mp=/b\n", "NEW"},
		{"a migration that shifts the names", both, "mp0: OLD,mp=/a\nmp1: COPY,mp=/b\n", "OLD"},
		{"a migration of an unused volume", "unused0: NEW\n", "unused0: COPY\n", "COPY"},
		{"swapped keys", both, "mp0: OLD,mp=/b\nmp1: NEW,mp=/a\n", "NEW"},
		{"a deletion", both, "mp1: OLD,mp=/b\n", ""},
	} {
		tree := pvefs.At(t.TempDir())
		if err := MarkBackedUp(t.Context(), tree, layout.LXC, 100, spell("NEW")); err != nil {
			t.Fatal(err)
		}
		if err := NoteEdit(t.Context(), tree, 100, summary(c.before), summary(c.after)); err != nil {
			t.Fatal(err)
		}
		r, err := Load(tree, 100)
		var got []string
		for _, name := range []string{"NEW", "OLD", "COPY"} {
			if r.IsBackedUp(spell(name)) {
				got = append(got, name)
			}
		}
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s: got marks on %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}
