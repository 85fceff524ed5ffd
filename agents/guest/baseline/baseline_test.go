package baseline

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAGuestsOwnBaselineCounts(t *testing.T) {
	for _, c := range []struct {
		text            string
		hasFiles, fails bool
	}{
		{`{"format":1,"guest":"A","volumes":{"v":{"has-files":true}}}`, true, false},
		{`{"format":1,"guest":"B","volumes":{"v":{"has-files":true}}}`, false, false},
		{`{"format":2,"guest":"A"}`, false, true},
		{`{"format":1,"gu`, false, true},
	} {
		path := filepath.Join(t.TempDir(), "100")
		written := os.WriteFile(path, []byte(c.text), 0o600)
		got, err := load(path, "A")
		if written != nil || got["v"].HasFiles != c.hasFiles || (err != nil) != c.fails {
			t.Errorf("got %v and %v, want %+v", got, errors.Join(written, err), c)
		}
	}
}
