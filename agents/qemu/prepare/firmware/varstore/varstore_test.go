package varstore

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"etcpve/fixtures/ovmf"
)

// templates are the stores that Debian's firmware comes with: of 4 MiB and of 2 MiB
// for x86, and for ARM. All have keys enrolled.
var templates = []string{"/usr/share/OVMF/OVMF_VARS_4M.ms.fd", "/usr/share/OVMF/OVMF_VARS.ms.fd", "/usr/share/AAVMF/AAVMF_VARS.ms.fd"}

// each runs a test on each template that is installed.
func each(t *testing.T, test func(t *testing.T, image []byte)) {
	for _, name := range templates {
		t.Run(name, func(t *testing.T) {
			image := ovmf.Read(t, name)
			test(t, image[:min(len(image), MaxSize)])
		})
	}
}

func open(t *testing.T, image []byte) *Store {
	t.Helper()
	s, err := Open(image)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *Store) must(t *testing.T, vendor, name string) []byte {
	t.Helper()
	content, err := s.Get(vendor, name)
	if err != nil || content == nil {
		t.Fatalf("variable %s: %v, %v", name, content, err)
	}
	return content
}

// add puts a certificate into db.
func add(t *testing.T, s *Store, certificate []byte) {
	t.Helper()
	if err := s.Set(Security, "db", AppendCertificate(s.must(t, Security, "db"), "owner of 16 byte", certificate)); err != nil {
		t.Fatal(err)
	}
}

func carryOut(image []byte, writes []Write) {
	for _, w := range writes {
		copy(image[w.Offset:], w.Data)
	}
}

// others are the variables in effect but one, as they are stored.
func (s *Store) others(t *testing.T, but string) (all []string) {
	t.Helper()
	current, err := s.current()
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range current {
		if s.name(v) != but {
			all = append(all, string(s.image[v.at:v.end]))
		}
	}
	return all
}

func TestSetChangesNothingElse(t *testing.T) {
	each(t, func(t *testing.T, image []byte) {
		before := open(t, image)
		old, _, err := before.find(Security, "db")
		if err != nil {
			t.Fatal(err)
		}
		had, err := Certificates(before.must(t, Security, "db"))
		if err != nil || len(had) < 2 {
			t.Fatalf("%d certificates, %v", len(had), err)
		}
		s := open(t, image)
		add(t, s, []byte("a certificate"))
		carryOut(image, s.Commit())

		after := open(t, image)
		certificates, err := Certificates(after.must(t, Security, "db"))
		if err != nil || len(certificates) != len(had)+1 || string(certificates[len(had)]) != "a certificate" {
			t.Errorf("%d certificates, %v", len(certificates), err)
		}
		now, _, err := after.find(Security, "db")
		if err != nil {
			t.Fatal(err)
		}
		// All of the header but the size: attributes, time, vendor, name.
		if !bytes.Equal(image[now.at:now.at+offsetDataSize], before.image[old.at:old.at+offsetDataSize]) || after.name(now) != before.name(old) {
			t.Error("the variable has another header")
		}
		before.image[old.at+offsetState] = deleted
		if !bytes.Equal(image[:now.at], before.image[:now.at]) {
			t.Error("something before it has changed")
		}
		if rest := image[align(now.end):after.end]; bytes.Count(rest, []byte{erased}) != len(rest) {
			t.Error("something is behind it")
		}
		if again := after.Commit(); again != nil {
			t.Errorf("%d writes are left", len(again))
		}
	})
}

// TestInterruptedCommit ends after each write and in the middle of each. What is there then
// is the old store or the new one, and can be changed.
func TestInterruptedCommit(t *testing.T) {
	each(t, func(t *testing.T, image []byte) {
		before := open(t, image).must(t, Security, "db")
		s := open(t, image)
		add(t, s, []byte("new"))
		after := s.must(t, Security, "db")
		rest := s.others(t, "")
		isNew := false
		for i, w := range s.Commit() {
			for _, part := range []int{len(w.Data) / 2, len(w.Data)} {
				copy(image[w.Offset:], w.Data[:part])
				found := open(t, image)
				db := found.must(t, Security, "db")
				switch {
				case bytes.Equal(db, after):
					isNew = true
					if !slices.Equal(found.others(t, ""), rest) {
						t.Errorf("write %d: other variables have changed", i)
					}
				case isNew || !bytes.Equal(db, before):
					t.Errorf("write %d: neither the old store nor the new one", i)
				}
				finished := bytes.Clone(image)
				add(t, found, []byte("newer"))
				carryOut(finished, found.Commit())
				if all, err := Certificates(open(t, finished).must(t, Security, "db")); err != nil || string(all[len(all)-1]) != "newer" {
					t.Errorf("write %d: cannot be changed any more: %v", i, err)
				}
			}
		}
		if !isNew {
			t.Error("the new store has not come")
		}
	})
}

// TestFullStoreMakesRoom changes a variable until all room and the whole journal were
// used several times.
func TestFullStoreMakesRoom(t *testing.T) {
	each(t, func(t *testing.T, image []byte) {
		s := open(t, image)
		db, _, err := s.find(Security, "db")
		if err != nil {
			t.Fatal(err)
		}
		name := s.name(db)
		rest := s.others(t, name)
		for i := range 300 {
			content := bytes.Repeat([]byte{byte(i)}, 4000)
			if err := s.Set(Security, "db", content); err != nil {
				t.Fatal(err)
			}
			if i%3 == 0 {
				carryOut(image, s.Commit())
				s = open(t, image)
			}
			if !bytes.Equal(s.must(t, Security, "db"), content) {
				t.Fatalf("change %d is lost", i)
			}
		}
		if !slices.Equal(s.others(t, name), rest) {
			t.Error("other variables have changed")
		}
		if err := s.Set(Security, "db", make([]byte, s.end)); err == nil {
			t.Error("more than the store was put into it")
		}
		if err := s.Set(Security, "none", nil); err == nil {
			t.Error("a variable was made")
		}
	})
}

func TestLeavingVariableIsInEffectUntilAnotherComes(t *testing.T) {
	each(t, func(t *testing.T, image []byte) {
		s := open(t, image)
		old, _, err := s.find(Security, "db")
		if err != nil {
			t.Fatal(err)
		}
		want := s.must(t, Security, "db")
		s.image[old.at+offsetState] = leaving
		if !bytes.Equal(s.must(t, Security, "db"), want) {
			t.Error("it is lost")
		}
		add(t, s, []byte("new"))
		s.image[old.at+offsetState] = leaving // as a firmware that was interrupted leaves it
		if bytes.Equal(s.must(t, Security, "db"), want) {
			t.Error("the new one has no effect")
		}
	})
}

func FuzzOpen(f *testing.F) {
	image := ovmf.Read(f, templates[1])
	// Headers: of the volume, the store, a variable, db, the journal and its entry.
	for _, at := range []uint16{32, 48, 72, 100, 0x3cf4, 0xf000, 0xf020} {
		f.Add(at, image[at:at+64], at+offsetDataSize, []byte{1, 2})
	}
	f.Fuzz(func(t *testing.T, at uint16, patch []byte, other uint16, more []byte) {
		changed := bytes.Clone(image)
		copy(changed[at:], patch)
		copy(changed[other:], more)
		s, err := Open(changed)
		if err != nil {
			return
		}
		lists, err := s.Get(Security, "db")
		if err != nil || lists == nil {
			return
		}
		_, _ = Certificates(lists) // may be anything
		if s.Set(Security, "db", binary.LittleEndian.AppendUint32(lists, 1)) != nil {
			return
		}
		carryOut(changed, s.Commit())
		again, err := Open(changed)
		if err != nil {
			t.Fatal(err)
		}
		if now, err := again.Get(Security, "db"); err != nil || len(now) != len(lists)+4 {
			t.Fatalf("%d bytes became %d: %v", len(lists), len(now), err)
		}
	})
}
