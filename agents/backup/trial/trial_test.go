package trial

import (
	"os"
	"testing"

	"etcpve/cfs/layout/pvefs"
)

func TestTheBuiltInStorageNeedsNoFile(t *testing.T) {
	trials := Trials{Tree: pvefs.At(t.TempDir())}
	if text, err := trials.storage("local"); text != "" || err != nil {
		t.Errorf("local: got %q and %v, want no section and no error", text, err)
	}
	if _, err := trials.storage("nas"); err == nil {
		t.Error("a storage that is not defined was accepted")
	}
}

func TestAStorageIsCopiedWithoutWhatANewFileMayNotHave(t *testing.T) {
	trials := Trials{Tree: pvefs.At(t.TempDir())}
	text := "dir: nas\n\tpath /mnt/nas\n\tpreallocation novel\n\tcontent backup,novelty\n\tshared 1\n"
	if err := os.WriteFile(trials.Tree.Path("storage.cfg"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	want := "dir: nas\n\tcontent backup\n\tpath /mnt/nas\n\tshared 1\n"
	if got, err := trials.storage("nas"); got != want || err != nil {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
