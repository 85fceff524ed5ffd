package format

import (
	"strings"
	"testing"
)

func TestAPlainPasswordIsWarnedOfAndNotQuoted(t *testing.T) {
	refused, warnings := Check("priv/shadow.cfg", []byte("# note\nann:$5$salt$hash:\nbob:$y$j9T$salt$hash:\ncy:!:\ndan:Plain-secret:\nPlain-secret\n"))
	if len(refused) != 0 || len(warnings) != 2 || warnings[0].Line != 5 || warnings[1].Line != 6 {
		t.Fatalf("refused %v, warnings %v; want warnings of lines 5 and 6", refused, warnings)
	}
	for _, w := range warnings {
		if strings.Contains(w.Error(), "Plain-secret") {
			t.Errorf("the warning quotes the password: %v", w)
		}
	}
}
