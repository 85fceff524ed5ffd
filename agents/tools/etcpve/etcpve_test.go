package etcpve

import (
	"os"
	"path/filepath"
	"testing"

	"etcpve/agents/alerts"
	"etcpve/agents/files"
	"etcpve/cfs/cli/clitest"
)

func TestGeneratedTextsAreCurrent(t *testing.T) {
	clitest.Generated(t, New("/etc/pve", append(files.Table(files.Options{}), alerts.Table("")...)))
}

func TestAnExportNeverGoesIntoTheTree(t *testing.T) {
	tree, other := t.TempDir(), t.TempDir()
	if err := os.Symlink(tree, filepath.Join(other, "link")); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{tree: true, tree + "/new/dir": true, other + "/link/new": true, other: false, tree + "-copy": false} {
		if got := isInside(dir, tree); got != want {
			t.Errorf("isInside(%s) is %t, want %t", dir, got, want)
		}
	}
}
