package trial

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/cfs/format"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/storageid"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/mounttable"
)

const (
	mountPoll    = 10 * time.Millisecond
	mountTimeout = time.Minute
)

// whileMounted calls do while the node's own pmxcfs runs. The daemon ends with this process,
// and its database stays, so that a repair finds the guest.
func (t Trials) whileMounted(ctx context.Context, n Node, do func() error) (err error) {
	lasting := context.WithoutCancel(ctx)
	database := filepath.Join(t.Dir, "db", "config.db")
	if err := os.MkdirAll(filepath.Dir(database), 0o700); err != nil {
		return err
	}
	if err := unmount(lasting, n.Tree.Dir()); err != nil { // that of a killed task
		return err
	}
	starting, cancel := context.WithTimeout(ctx, mountTimeout)
	defer cancel()
	release, err := host.Flock(starting, database+".lock") // which an earlier daemon has until it has exited
	if err != nil {
		return err
	}
	release()

	running, kill := context.WithCancel(lasting)
	exited := make(chan struct{})
	var failure error
	go func() {
		defer close(exited)
		argv := []string{t.Pmxcfs, "-f", "--mount", n.Tree.Dir(), "--db", database, "--socket", filepath.Join(t.Dir, "db", "socket"), "--node", n.Name}
		_, failure = host.System{}.Run(running, host.Command{Argv: argv})
	}()
	defer func() {
		kill()
		<-exited
		err = errors.Join(err, unmount(lasting, n.Tree.Dir()))
	}()
	for {
		if _, err := n.Tree.Stat(".version"); err == nil {
			return do()
		}
		select {
		case <-exited:
			return errors.Join(errors.New("the pmxcfs of the boot test has exited"), failure)
		default:
		}
		if err := wait.Sleep(starting, mountPoll); err != nil {
			return fmt.Errorf("waiting for the pmxcfs of the boot test: %w", err)
		}
	}
}

// unmount removes the mount on dir, if there is one, and so makes its daemon exit. It runs the
// program umount, because the unit of the agents forbids the system call.
func unmount(ctx context.Context, dir string) error {
	parent, err := filepath.EvalSymlinks(filepath.Dir(dir))
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(filepath.Join(parent, filepath.Base(dir))); err != nil {
		return err
	}
	table, err := mounttable.Read(mounttable.Own)
	if err != nil {
		return err
	}
	if !table.IsMountPoint(dir) {
		return nil
	}
	_, err = host.System{}.Run(ctx, host.Command{Argv: []string{"umount", "--force", "--lazy", "--no-canonicalize", dir}})
	return err
}

// populate fills the node's empty tree with a storage for the disks, and with the one that has the archive.
func (t Trials) populate(n Node, scratch, archive string) error {
	for _, dir := range layout.Skeleton(n.Name) {
		if err := n.Tree.MkdirAll(dir); err != nil {
			return err
		}
	}
	text := fmt.Sprintf("dir: %s\n\tpath %s\n\tcontent images,rootdir\n", volumes, scratch)
	if id, _, ok := strings.Cut(archive, ":"); ok && !filepath.IsAbs(archive) {
		section, err := t.storage(id)
		if err != nil {
			return err
		}
		text += "\n" + section
		if err := t.copySecrets(n, id); err != nil {
			return err
		}
	}
	return n.Tree.Write(storage.File, []byte(text))
}

// copySecrets gives the node the passwords and keys of a storage, and the identities by which it is recognized.
func (t Trials) copySecrets(n Node, id string) error {
	cluster := t.Tree
	for _, pattern := range []string{"priv/storage/" + id + ".*", "priv/ceph/" + id + ".*", storageid.File} {
		names, err := fs.Glob(cluster, pattern) // an ID has no special characters
		if err != nil {
			return err
		}
		for _, name := range names {
			content, err := fs.ReadFile(cluster, name)
			if err != nil {
				return err
			}
			if err := errors.Join(n.Tree.MkdirAll(filepath.Dir(name)), n.Tree.Write(name, content)); err != nil {
				return err
			}
		}
	}
	return nil
}

// storage returns the section of one storage, for reading backups.
func (t Trials) storage(id string) (string, error) {
	text, err := t.Tree.ReadFile(storage.File)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	for _, s := range section.ParseDocument(string(text), "").Sections {
		if s.ID != id {
			continue
		}
		lines := []string{s.Type + ": " + s.ID + "\n", "\tcontent backup\n"}
		for _, e := range s.Entries {
			if e.Key != "content" {
				lines = append(lines, "\t"+e.Key+" "+e.Value+"\n")
			}
		}
		return withoutUnknown(lines), nil
	}
	if id == "local" {
		return "", nil // it is built in, on the private node too
	}
	return "", fmt.Errorf("storage '%s' does not exist", id)
}

// withoutUnknown joins the lines of a section, except those with an unknown value.
// The cluster's file may keep them, but pmxcfs refuses them in a new one.
func withoutUnknown(lines []string) string {
	refused, _ := format.Check(storage.File, []byte(strings.Join(lines, "")))
	for _, e := range refused {
		if e.IsUnknown() && e.Line > 1 {
			lines[e.Line-1] = ""
		}
	}
	return strings.Join(lines, "")
}
