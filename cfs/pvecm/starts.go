package pvecm

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing/fstest"

	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/startcheck"
)

// judgeStarts asks pveagent, which lies beside this program, whether the guests in the files of a tree would start.
// It gets a temporary copy of the files, without their secrets.
func judgeStarts(ctx context.Context, files map[string][]byte, qemu string, stderr io.Writer) (verdicts []startcheck.Verdict, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "pvecm-check-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := os.CopyFS(dir, withoutKeys(files)); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(self), "pveagent"), startcheck.Command, dir, qemu)
	cmd.Stderr = stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("cannot ask pveagent whether the guests would start: %w", err)
	}
	return verdicts, json.Unmarshal(out, &verdicts)
}

// withoutKeys leaves out private keys, and all of priv but the guests' inventories.
func withoutKeys(files map[string][]byte) fs.FS {
	kept := fstest.MapFS{}
	for path, content := range files {
		isPrivate := strings.Contains("/"+path, "/priv/") || filepath.Ext(path) == ".key"
		if !isPrivate || filepath.Dir(path) == inventoryfile.Dir {
			kept[path] = &fstest.MapFile{Data: content}
		}
	}
	return kept
}
