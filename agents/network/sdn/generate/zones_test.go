package generate

import (
	"strings"
	"testing"
)

func TestAnAliasStaysOneLine(t *testing.T) {
	for alias, want := range map[string]string{`back\ \`: "back", "a\\b \t c": `a\b c`, strings.Repeat("ü", 200): strings.Repeat("ü", 127)} {
		if got := linkAlias(alias); got != want {
			t.Errorf("%q: got %q, want %q", alias, got, want)
		}
	}
}
