package accounts

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/mounted"
)

// TestChangesAtOnceAreAllKept has several change the file at the same time.
func TestChangesAtOnceAreAllKept(t *testing.T) {
	a := Accounts{Tree: pvefs.At(mounted.Node(t, "n1"))}
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			if err := a.AddUser(t.Context(), fmt.Sprintf("u%d@pve", i), Settings{"comment": "x"}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	text, err := os.ReadFile(a.Tree.Path(user.File))
	if err != nil || strings.Count(string(text), ":x::\n") != 4 {
		t.Errorf("%v, %s", err, text)
	}
}

// TestARefusedChangeChangesNothing refuses after a part was done already.
func TestARefusedChangeChangesNothing(t *testing.T) {
	a := Accounts{Tree: pvefs.At(t.TempDir())}
	if err := a.AddUser(t.Context(), "ann@pve", Settings{"groups": "none"}); err == nil {
		t.Error("a group that does not exist has a member")
	}
	if _, err := os.Stat(a.Tree.Path(user.File)); !os.IsNotExist(err) {
		t.Error("the file was written")
	}
}
