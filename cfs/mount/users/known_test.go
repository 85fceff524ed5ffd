package users

import (
	"testing"

	"etcpve/cfs/format/rights"
)

func TestNamedFilesOverrideTheirClass(t *testing.T) {
	u := New(func([]string) {})
	u.learn(rights.Answer{Classes: [][]string{{"d/100", "d/101", "d/102"}, {"priv/key"}}, Users: []rights.Users{
		{Names: map[uint32]string{1: "ann@pam"}, ReadClasses: []int{0, 1}, WriteClasses: []int{0}, Except: []string{"d/101", "d/102"}, Read: []string{"d/102"}},
		{Names: map[uint32]string{2: "bob@pam"}, Read: []string{"d/100"}},
	}})
	const want = "d ann@pam -w\nd/100 ann@pam rw\nd/100 bob@pam r-\nd/102 ann@pam r-\n"
	if got := string(u.Render()); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	for path, want := range map[string]uint32{"d/100": Read | Write, "d/101": 0, "d/102": Read, "priv/key": 0} {
		if bits, may := u.Bits(path), u.May(1, path); bits != want || may != want {
			t.Errorf("%s: others have %o and ann %o, want %o", path, bits, may, want)
		}
	}
}
