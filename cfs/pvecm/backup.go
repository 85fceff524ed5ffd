package pvecm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/cfs/cli"
	"etcpve/cfs/cluster"
	"etcpve/cfs/database"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/tree"
)

// defaultDatabase is that of the node itself.
const defaultDatabase = "/var/lib/pve-cluster/config.db"

// keeping is the commands that copy the tree and bring it back.
func keeping() []cli.Command {
	at := func() schema.Keys {
		return asks(schema.Keys{"db": about(schema.Text().Else(defaultDatabase), "Path of this node's cluster database.")})
	}
	restored := at()
	restored["mount"] = about(schema.Text().Else(defaultMount), "Mount point of the cluster file system.")
	restored["replace"] = about(schema.Bool(), "Replace the whole database although pmxcfs is running. The node must have no guests and be in no cluster.")
	restored["power"] = about(schema.Bool(), "Also restore the files in power/ and the states of HA resources. That starts and stops guests, so that they run as at the time of the backup.")
	restored["network-to"] = about(schema.Text().Needs("replace"), "Keep this machine's network, hosts and DNS servers, and write those of the backup's nodes to this directory instead.")
	return []cli.Command{
		{Words: "backup", Summary: "Back up the cluster file system to a file, whether or not pmxcfs is running. The file is a copy of config.db including the history; if its name ends in .gz, it is a compressed dump like the one that Proxmox VE's tools write.", Run: backup,
			Args: []cli.Param{must("filename", schema.Text(), "The backup file to write. An existing file is overwritten.")}, Options: at()},
		{Words: "restore", Summary: "Restore the files of the cluster file system from a backup. Files that are not in the backup are kept, and so are the files that identify this cluster and its nodes. Tasks are left out, and so are power files and the states of HA resources unless you ask for them. If pmxcfs is not running and the node is in no cluster, the whole database is replaced.", Run: restore,
			Args: []cli.Param{must("filename", schema.Text(), "The backup file: a copy of config.db, or a dump.")}, Options: restored},
	}
}

func backup(_ context.Context, c *cli.Call) error {
	to, err := filepath.Abs(c.Value("filename"))
	if err != nil {
		return err
	}
	if err := database.BackUp(or(c, "db", defaultDatabase), to); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.Out, "the backup was written to %s; keep it safe, it contains the secrets of the cluster\n", to)
	return err
}

func restore(ctx context.Context, c *cli.Call) error {
	from, err := filepath.Abs(c.Value("filename"))
	if err != nil {
		return err
	}
	if c.Has("network-to") {
		if from, err = withOwnNetwork(from, pvefs.At(or(c, "mount", defaultMount)), c.Value("network-to")); err != nil {
			return err
		}
		defer os.Remove(from)
	}
	if isRunning := of(c).runs(); !isRunning || c.Bool("replace") {
		return restoreWhole(c, from, isRunning)
	}
	t, err := readBackup(from)
	if err != nil {
		return err
	}
	r := restoration{mount: pvefs.At(or(c, "mount", defaultMount)), withPower: c.Bool("power"), say: func(format string, args ...any) { fmt.Fprintf(c.Out, format+"\n", args...) }}
	if _, err := r.mount.Stat(".version"); err != nil {
		return fmt.Errorf("%s: pmxcfs is not mounted there: %w", r.mount.Dir(), err)
	}
	return r.bringBack(ctx, t)
}

// restoreWhole replaces the database with a backup.
func restoreWhole(c *cli.Call, from string, isRunning bool) (err error) {
	if !c.Bool("power") {
		dir := os.TempDir()
		if isRunning { // pmxcfs may have a /tmp of its own
			dir = filepath.Dir(of(c).socket)
		}
		if from, err = withoutRunStates(from, dir); err != nil {
			return err
		}
		defer os.Remove(from)
	}
	if isRunning {
		return of(c).replaceTree(from, pvefs.At(or(c, "mount", defaultMount)), c.Out)
	}
	return replaceDatabase(c, from)
}

// withoutRunStates writes a copy of a backup into a directory, and returns its path. The copy lacks the
// power files and the tasks, which would start and stop guests.
func withoutRunStates(backup, dir string) (string, error) {
	t, err := readBackup(backup)
	if err != nil {
		return "", err
	}
	state := t.State()
	state.Entries = slices.DeleteFunc(state.Entries, func(e tree.Entry) bool {
		path, _ := t.Path(e.Inode)
		_, isPower := layout.PowerOf(path)
		return (isPower || layout.IsTask(path)) && !e.Dir
	})
	return writeDumpIn(dir, state)
}

// readBackup returns the tree in a database or a dump. It works on a temporary copy.
func readBackup(from string) (*tree.Tree, error) {
	scratch, err := os.MkdirTemp("", "pvecm-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	return database.ReadBackup(from, filepath.Join(scratch, "config.db"))
}

func (d *daemon) runs() bool {
	conn, err := net.Dial("unix", d.socket)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// replaceTree has the running pmxcfs start again with the tree of a backup, and waits for its mount.
func (d *daemon) replaceTree(from string, mount pvefs.Tree, out io.Writer) error {
	var before cluster.Report
	if err := d.ask("status", nil, &before); err != nil {
		return err
	}
	if err := d.ask("replace", from, nil); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return d.await(out, func(r cluster.Report) bool {
		_, err := mount.Stat(".version")
		return r.Began != before.Began && r.Quorate && err == nil
	})
}

// replaceDatabase has pmxcfs, which is this very program, do what only it may.
func replaceDatabase(c *cli.Call, from string) error {
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(executable, "--restore", from, "--db", or(c, "db", defaultDatabase))
	cmd.Stdout, cmd.Stderr = c.Out, c.Err
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

// restoration brings files back through the mount, so that all nodes see them, each is
// judged like any other save, and the history has what was there.
type restoration struct {
	mount     pvefs.Tree
	withPower bool
	say       func(format string, args ...any)
}

// isIdentity reports whether a file makes the cluster or a node what it is now: an older
// one would shut others out.
func isIdentity(path string) bool {
	names := []string{corosync.File, layout.ClusterID, "authkey.pub", "authkey.pub.old", "priv/authkey.key", "pve-root-ca.pem", "priv/pve-root-ca.key", "priv/pve-root-ca.srl", "pve-www.key", layout.GossipKey, kept.AccessFile, kept.RevokedFile}
	return slices.Contains(names, path) || strings.HasPrefix(path, "nodes/") && strings.HasPrefix(filepath.Base(path), "pve-ssl.") || strings.HasPrefix(path, "priv/lock/")
}

// isOfItsMoment reports whether a file says where a guest ran, what HA and tasks were doing, or what had
// just been removed, at the time of a backup. A task's request would run again.
func isOfItsMoment(path string) bool {
	_, isCopy := kept.Removed.Origin(filepath.Base(path))
	isRemoved := isCopy && strings.HasPrefix(path, kept.Dir)
	isLRMStatus, _ := filepath.Match("nodes/*/lrm_status", path) // the pattern is valid
	isOfHA := isLRMStatus || path == "ha/manager_status" || path == "ha/crm_commands"
	isOfTasks := layout.IsTask(path) || strings.HasPrefix(path, "priv/requests-")
	return strings.HasPrefix(path, holding.Dir) || isRemoved || isOfHA || isOfTasks
}

// isGuestRecord reports whether a file says which volumes a guest has now, and where.
func isGuestRecord(path string) bool {
	_, isOfGuest := layout.ParseVMID(filepath.Base(path))
	dir := filepath.Dir(path)
	return isOfGuest && (dir == attachment.ReplicationDir || dir == inventoryfile.Dir)
}

func (r restoration) bringBack(ctx context.Context, t *tree.Tree) (err error) {
	if e := r.inheritDefaults(ctx, t.FS()); e != nil {
		err = fmt.Errorf("%s was not restored: %w", inherited.File, e)
	}
	guests, renamed := r.guests(), r.renamedSince(t)
	changed, same, powers := 0, 0, 0
	entries := t.State().Entries
	paths := make(map[string]tree.Entry, len(entries))
	for _, e := range entries {
		if path, ok := t.Path(e.Inode); ok {
			paths[path] = e
		}
	}
	for _, path := range sorted(paths) { // directories come before what is in them
		e := paths[path]
		if path = currentPath(path, guests, renamed); path == "" || isOfItsMoment(path) || path == inherited.File || path == inherited.RecordedFile {
			continue
		}
		full := path
		if e.Dir {
			if e := r.mount.Mkdir(full); e != nil && !errors.Is(e, fs.ErrExist) {
				err = errors.Join(err, e)
			}
			continue
		}
		now, e2 := r.mount.ReadFile(full)
		if e2 == nil && (bytes.Equal(now, e.Data) || isIdentity(path)) || strings.HasPrefix(path, "priv/lock/") {
			same++
			continue
		}
		if _, isPower := layout.PowerOf(path); isPower && !r.withPower {
			powers++
			continue
		}
		if isNewer := isGuestRecord(path) || path == layout.UsedVMIDs; e2 == nil && isNewer {
			continue
		}
		if e := r.save(path, e.Data); e != nil {
			err = errors.Join(err, fmt.Errorf("%s was not restored: %w", path, e))
			continue
		}
		changed++
		r.say("%s", path)
	}
	for old, name := range renamed {
		_, e := attachment.RenameNode(ctx, r.mount, old, name)
		err = errors.Join(err, e)
		r.say("node %s of the backup was restored as %s", old, name)
	}
	r.say("%d files restored, %d skipped because they are unchanged or identify this cluster", changed, same)
	if powers > 0 {
		r.say("%d power files differ and were not restored; --power would start and stop their guests", powers)
	}
	return err
}

func (r restoration) save(path string, content []byte) (err error) {
	if path == resources.File && !r.withPower {
		if content, err = r.withPresentStates(content); err != nil {
			return err
		}
	}
	if err := r.mount.Vouch(content); err != nil {
		return err
	}
	return r.mount.Save(path, content)
}

// currentPath returns where a file of a backup belongs now that guests have moved and nodes were
// renamed, or "" for one that is only valid under a node's old name.
func currentPath(path string, guests map[uint32]string, renamed map[string]string) string {
	if g, ok := layout.GuestOf(path); ok && guests[g.VMID] != "" {
		return guests[g.VMID]
	}
	below, isOfNode := strings.CutPrefix(path, "nodes/")
	node, rest, _ := strings.Cut(below, "/")
	switch {
	case !isOfNode || renamed[node] == "":
		return path
	case slices.Contains(made, rest):
		return ""
	}
	return filepath.Join("nodes", renamed[node], rest)
}

// renamedSince returns the present names of the nodes that a backup has under names that are no longer in use.
func (r restoration) renamedSince(t *tree.Tree) map[string]string {
	define := func(text []byte) (d corosync.Definition) { // a standalone node has none
		if root, err := corosync.Parse(string(text)); err == nil {
			d, _ = corosync.Define(root)
		}
		return d
	}
	saved, _ := t.Lookup(corosync.File)
	text, _ := r.mount.ReadFile(corosync.File)
	now, renamed := define(text), map[string]string{}
	for _, old := range define(saved.Data).Nodes {
		if _, inUse := now.Node(old.Name); inUse {
			continue
		}
		for _, n := range now.Nodes {
			if hasSameKey := n.Key != "" && n.Key == old.Key; hasSameKey || n.Formerly == old.Name {
				renamed[old.Name] = n.Name
			}
		}
	}
	return renamed
}

func sorted(paths map[string]tree.Entry) []string {
	list := make([]string, 0, len(paths))
	for path := range paths {
		list = append(list, path)
	}
	slices.Sort(list)
	return list
}

// guests returns where the configuration of each guest is now.
func (r restoration) guests() map[uint32]string {
	found := map[uint32]string{}
	for _, kind := range []layout.Kind{layout.QEMU, layout.LXC} {
		list, _ := filepath.Glob(r.mount.Path("nodes", "*", kind.Dir(), "*.conf")) // the pattern is one
		for _, name := range list {
			path, err := filepath.Rel(r.mount.Dir(), name)
			if g, ok := layout.GuestOf(path); err == nil && ok {
				found[g.VMID] = path
			}
		}
	}
	return found
}
