package methods

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
	"etcpve/agents/storage/filerestore"
	"etcpve/plugins/storage/dir"
)

// A countingHelper stands for a helper VM that sees one disk with one file.
type countingHelper struct {
	filerestore.Looker
	questions atomic.Int32
}

func (h *countingHelper) Ask(_ context.Context, _ string, _ filerestore.Opener, _, path string) (io.Reader, func(bool), error) {
	h.questions.Add(1)
	answers := map[string]string{"": "41ed 0 7 ./\n41ed 0 7 ./drive-scsi0\n", "drive-scsi0": "41ed 0 7 ./drive-scsi0\n81a4 4 9 ./drive-scsi0/caf\xe9\n"}
	return strings.NewReader(answers[path] + "end\n"), func(bool) {}, nil
}

func TestACommandListsFilesThroughTheAPI(t *testing.T) {
	tree := resttest.NewTree(t)
	c := storage.Catalog{Tree: tree.Mount, Node: "n1", Locks: t.TempDir(), Run: host.System{}, Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
	const archive = "vzdump-qemu-101-2026_01_02-03_04_05.vma"
	at := t.TempDir()
	tree.Put("storage.cfg", "dir: one\n\tpath "+at+"\n\tcontent backup\n")
	tree.Must(os.Mkdir(at+"/dump", 0o755))
	tree.Must(os.WriteFile(at+"/dump/"+archive, nil, 0o644))
	var own, kept countingHelper
	list := func(dir string) ([]filerestore.Entry, error) {
		command := filerestore.Index{Disks: &own, API: ListerOf(tree.Mount, "n1", tree.Who)}
		backup, err := command.VolumeForCommand(c, "one:backup/"+archive)
		tree.Must(err)
		return backup.List(t.Context(), dir)
	}
	expect := func(when string, ofOwn, ofKept int32) {
		t.Helper()
		want := []filerestore.Entry{{Path: "/drive-scsi0/caf\xe9", Kind: 'f', Size: 4, Modified: 9}}
		if got, err := list("drive-scsi0"); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v, want %v", when, got, err, want)
		}
		if own.questions.Swap(0) != ofOwn || kept.questions.Swap(0) != ofKept {
			t.Errorf("%s: want %d questions to the command's helper VM, and %d to that of the API", when, ofOwn, ofKept)
		}
	}
	expect("without the API", 2, 0)
	tree.ServeForPeers(Table(c, &filerestore.Index{Disks: &kept}))
	expect("at first", 0, 2)
	expect("the second time", 0, 0)

	const want = "'/drive-scsi0/none' is not a directory in the backup"
	if _, err := list("/drive-scsi0/none"); err == nil || err.Error() != want || own.questions.Load() != 0 {
		t.Errorf("got %v after %d questions to the command's helper VM, want %q after none", err, own.questions.Load(), want)
	}
}
