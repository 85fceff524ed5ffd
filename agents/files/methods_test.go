package files

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"etcpve/fixtures/generated"
)

func TestManPageHasTheMethods(t *testing.T) {
	var b strings.Builder
	b.WriteString(".Bl -tag -width Ds\n")
	for _, m := range Table(Options{}) {
		if m.Below != "" {
			continue
		}
		b.WriteString(".It Li " + m.Verb() + " Pa " + m.Path())
		for _, optional := range []bool{false, true} {
			for _, name := range slices.Sorted(maps.Keys(m.Keys)) {
				if bool(m.Keys[name].Optional) == optional {
					b.WriteString(map[bool]string{false: " Ar " + name, true: " Oo Ar " + name + " Oc"}[optional])
				}
			}
		}
		b.WriteString("\n" + strings.ReplaceAll(m.Text, ". ", ".\n") + "\n")
	}
	b.WriteString(".El\n")
	generated.ManPart(t, "pveagent.8", "file methods", b.String())
}
