package cfstest

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/command"
	"etcpve/cfs/database"
)

// TestTheDatabasesOfEarlierReleasesOpenWhole opens what the daemons of two commits have left, whose
// logs have format 1: files that were saved twice, removed, renamed, empty and large.
func TestTheDatabasesOfEarlierReleasesOpenWhole(t *testing.T) {
	for _, commit := range []string{"b7647d5", "7086ebe3"} {
		t.Run(commit, func(t *testing.T) { opensWhole(t, "testdata/"+commit+".db.gz") })
	}
}

func opensWhole(t *testing.T, file string) {
	packed, err := os.Open(file)
	must(t, err)
	defer packed.Close()
	from, err := gzip.NewReader(packed)
	must(t, err)
	content, err := io.ReadAll(from)
	must(t, err)
	path := filepath.Join(t.TempDir(), "config.db")
	must(t, os.WriteFile(path, content, 0o600))
	for range 2 { // opened, and then opened again
		n := start(t, path, database.Options{})
		want := map[string]string{
			"nodes/n1/qemu-server/100.conf": "cores: 2\nmemory: 512\nname: first\n",
			"nodes/n1/lxc/102.conf":         "arch: amd64\nhostname: box\n",
			"storage.cfg":                   "dir: local\n\tpath /var/lib/vz\n\tcontent images,iso\n",
			"user.cfg":                      "user:root@pam:1:0:::::\n",
			"power/100":                     "running\n",
			"mine/deeper/note":              "a note\n",
			"mine/empty":                    "",
			"mine/large":                    strings.Repeat("x", 70000),
		}
		for _, e := range n.Tree.State().Entries {
			if e.Dir {
				continue
			}
			path, _ := n.Tree.Path(e.Inode)
			if text, known := want[path]; !known || text != string(e.Data) {
				t.Errorf("%s has %d bytes, known: %t", path, len(e.Data), known)
			}
			delete(want, path)
		}
		for path := range want {
			t.Errorf("%s is missing", path)
		}
		must(t, n.Save(t.Context(), "mine/empty", nil))
		batch := &command.Command{Op: command.Batch}
		for _, path := range []string{"mine/large", "mine/deeper/note", "mine/empty"} {
			e, _ := n.Tree.Lookup(path)
			batch.Reads = append(batch.Reads, command.Read{Path: path, Version: e.Version})
			batch.Steps = append(batch.Steps, command.Step{Op: command.Write, Path: path, Data: e.Data})
		}
		must(t, n.Do(t.Context(), batch))
		stop(t, n)
	}
}
