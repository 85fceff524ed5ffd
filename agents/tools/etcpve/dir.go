package etcpve

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"etcpve/agents/kit/method"
	"etcpve/agents/treesync"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// readDir replaces the argument "dir" by the configuration files in it.
func readDir(_ context.Context, c *cli.Call, values schema.Values) error {
	dir := values["dir"]
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	files, ignored, err := treesync.Read(root.FS())
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if len(ignored) > 0 && !c.Bool("quiet") {
		fmt.Fprintln(c.Err, "ignored, because it is not configuration:", strings.Join(ignored, " "))
	}
	if len(files) == 0 {
		return fmt.Errorf("%s has no configuration files", dir)
	}
	texts := map[string]string{}
	for name, content := range files {
		if texts[name] = string(content); !utf8.Valid(content) {
			return fmt.Errorf("%s: not valid UTF-8", filepath.Join(dir, name))
		}
	}
	encoded, err := json.Marshal(texts)
	delete(values, "dir")
	values["files"] = string(encoded)
	return err
}

// writeDir saves exported files in the directory of a call, and lists those that it has changed.
func writeDir(c *cli.Call, tree pvefs.Tree, files method.Record) error {
	dir := c.Value("dir")
	if isInside(dir, tree) {
		return fmt.Errorf("%s is inside %s, whose files would lose their snapshots and passwords", dir, tree.Dir())
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	present, _, err := treesync.Read(root.FS())
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	written, removed := []string{}, []string{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text := files[name].(string)
		if old := present[name]; old != nil && string(old) == text {
			continue
		}
		if err := root.MkdirAll(path.Dir(name), 0o750); err != nil {
			return err
		}
		if err := root.WriteFile(name, []byte(text), 0o640); err != nil {
			return err
		}
		written = append(written, name)
	}
	for _, name := range present.Paths() {
		switch {
		case files[name] != nil:
		case !c.Bool("prune"):
			fmt.Fprintf(c.Err, "%s is not in the cluster; --prune removes it\n", filepath.Join(dir, name))
		default:
			if err := root.Remove(name); err != nil {
				return err
			}
			removed = append(removed, name)
		}
	}
	return say(c, method.Record{"files": len(files), "written": written, "removed": removed},
		fmt.Sprintf("Exported %d files: %d written, %d removed.\n", len(files), len(written), len(removed)))
}

// isInside reports whether a directory, which need not exist, is or would be in a tree.
func isInside(dir string, tree pvefs.Tree) bool {
	root, e1 := os.Stat(tree.Dir())
	dir, e2 := filepath.Abs(dir)
	for e1 == nil && e2 == nil && dir != "/" {
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			dir = real
		}
		if info, err := os.Stat(dir); err == nil && os.SameFile(info, root) {
			return true
		}
		dir = filepath.Dir(dir)
	}
	return false
}
