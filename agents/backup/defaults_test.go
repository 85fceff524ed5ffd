package backup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestUnknownRetentionSettingsOfANodePruneNothing(t *testing.T) {
	for content, retention := range map[string]string{
		"prune-backups: keep-last=1\ncompress: future\n": "keep-last=1",
		"prune-backups: keep-last=1,keep-future=3\n":     "",
		"prune-backups: keep-last=1\nremove: future\n":   "",
	} {
		path := filepath.Join(t.TempDir(), "vzdump.conf")
		if err := os.WriteFile(path, []byte(content+"performance: max-workers=2,future=1\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		values, warnings, err := Defaults(path)
		if err != nil || len(warnings) < 2 || values["prune-backups"] != retention || values["performance"] != "max-workers=2" || values["compress"] != "" {
			t.Errorf("%q: got %v, %v, %v; want the retention %q", content, values, warnings, err, retention)
		}
	}
}
