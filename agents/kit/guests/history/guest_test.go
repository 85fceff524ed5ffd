package history

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

// writeLog writes the history of a file from words "INDEX=CONTENT". The content "-" is a removal.
func writeLog(t *testing.T, tree pvefs.Tree, name, versions string) {
	dir, log := tree.Path(Dir, name), ""
	err := os.MkdirAll(dir, 0o755)
	for word := range strings.FieldsSeq(versions) {
		index, id, _ := strings.Cut(word, "=")
		log += fmt.Sprintln(index, "2026-01-01T00:00:00Z n1 root", map[bool]string{true: "removed", false: "1"}[id == "-"])
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, index), []byte(`{"identity":{"guest":"`+id+`"}}`), 0o600))
	}
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "log"), []byte(log), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestALifetimeFollowsTheGuestsID(t *testing.T) {
	for _, c := range []struct {
		name, onFirst, onSecond, record string
		created, destroyed              uint64
	}{
		{"the only guest", "1 2", "", "1=a", 0, 0},
		{"migrated", "1 2=-", "2", "1=a", 0, 0},
		{"removed and written again", "1 2=- 3", "", "1=a", 0, 0},
		{"back from the trash", "1 2=- 6", "", "1=a 3= 4=- 5=a", 0, 0},
		{"destroyed", "1 2=-", "", "1=a 2=-", 0, 2},
		{"the next guest", "1 2=-", "4", "1=a 3=- 4=b", 4, 0},
		{"the next guest, written again and destroyed", "1 2=- 4 5=- 6 7=-", "", "1=a 3=- 4=b 7=-", 4, 7},
		{"back after another guest", "1 2=- 3 4=- 5", "", "1=a 3=b 5=a", 5, 0},
		{"a release without IDs", "1 2=- 3", "", "9=a", 3, 0},
		{"a record that is older than the history", "1 2=- 3", "", "0=a 4=a", 0, 0},
		{"a record without a history", "1 2=- 3", "", "", 0, 0},
	} {
		tree := pvefs.At(t.TempDir())
		writeLog(t, tree, "nodes/n1/qemu-server/100.conf", c.onFirst)
		writeLog(t, tree, "nodes/n2/qemu-server/100.conf", c.onSecond)
		writeLog(t, tree, "priv/inventory/100", c.record)
		writeLog(t, tree, "../priv/inventory", "100=a") // the present record
		if l, err := GuestLifetime(tree, 100); err != nil || l.Created.Index != c.created || l.Destroyed != c.destroyed {
			t.Errorf("%s: got %+v, %v; want it created at %d and destroyed at %d", c.name, l, err, c.created, c.destroyed)
		}
	}
}
