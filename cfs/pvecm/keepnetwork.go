package pvecm

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"etcpve/cfs/database"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/tree"
)

// networkFiles are the files of a node that fit only its own cards and site.
var networkFiles = []string{hostfiles.Interfaces, hostfiles.NICNames, hostfiles.Hosts, hostfiles.Resolver}

// withOwnNetwork writes a copy of a backup into a directory, and returns its path. In the copy this
// node has the network files that it has now, and the other nodes have none. The backup's own go
// to nodes/NODE in that directory. Correcting them after the restore would be too late: the agents
// apply them at once.
func withOwnNetwork(backup string, mount pvefs.Tree, dir string) (string, error) {
	t, err := readBackup(backup)
	if err != nil {
		return "", err
	}
	state, err := setNetworksAside(t, dir)
	if err != nil {
		return "", err
	}
	own, err := os.Readlink(mount.Path("local"))
	if err != nil {
		return "", err
	}
	parent, isInBackup := t.Lookup("nodes/" + filepath.Base(own))
	for _, name := range networkFiles {
		content, err := mount.ReadFile(filepath.Join("local", name))
		if errors.Is(err, fs.ErrNotExist) || !isInBackup { // without a file, the machine stays as it is
			continue
		}
		if err != nil {
			return "", err
		}
		state.Version = max(state.Version, state.Entries[len(state.Entries)-1].Inode) + 1
		state.Entries = append(state.Entries, tree.Entry{Inode: state.Version, Version: state.Version, Parent: parent.Inode, Mtime: time.Now().Unix(), Name: name, Data: content})
	}
	return writeDumpIn(dir, state)
}

// writeDumpIn writes a tree to a new file that only its owner can read, and returns the path.
func writeDumpIn(dir string, state tree.State) (string, error) {
	var dump bytes.Buffer
	if err := errors.Join(database.WriteDump(&dump, state), os.MkdirAll(dir, 0o700)); err != nil {
		return "", err
	}
	f, err := os.CreateTemp(dir, "config-*.sql.gz")
	if err != nil {
		return "", err
	}
	_, err = dump.WriteTo(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return filepath.Abs(f.Name())
}

// setNetworksAside writes the network files of all nodes below a directory, and returns the rest of the tree.
func setNetworksAside(t *tree.Tree, dir string) (state tree.State, err error) {
	state = t.State()
	state.Entries = slices.DeleteFunc(state.Entries, func(e tree.Entry) bool {
		path, _ := t.Path(e.Inode)
		if e.Dir || !slices.Contains(networkFiles, e.Name) || filepath.Dir(filepath.Dir(path)) != "nodes" {
			return false
		}
		to := filepath.Join(dir, path)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, e.Data, 0o600))
		return true
	})
	return state, err
}
