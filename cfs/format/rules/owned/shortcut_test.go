package owned

import (
	"strings"
	"testing"

	"etcpve/cfs/layout"
)

func TestOnlyASaveThatMayLoseAFactIsParsed(t *testing.T) {
	const current = "memory: 32\nparent: one\nscsi0: a:100/vm-100-disk-1.raw\n\n[one]\ncores: 1\nparent: one\nscsi0: a:100/vm-100-disk-0.raw\nsnaptime: 1\n"
	for edit, want := range map[[2]string]bool{
		{"memory: 32", "memory: 64"}:                  false,
		{"memory: 32\n", ""}:                          false,
		{"parent: one\n", ""}:                         true, // the snapshot has the same line
		{"parent: one\n", "parent: one\nparent: a\n"}: true,
		{"disk-1", "disk-0"}:                          true, // likewise
		{"cores: 1", "cores: 2"}:                      true,
		{"memory: 32\n", "memory: 32\n [two]\n"}:      true,
		{"memory: 32\n", "lock: backup\n"}:            true,
	} {
		if got := mayBreakRule(layout.QEMU, current, strings.Replace(current, edit[0], edit[1], 1)); got != want {
			t.Errorf("%q for %q: got %t, want %t", edit[1], edit[0], got, want)
		}
	}
}
