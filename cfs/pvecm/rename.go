package pvecm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/cli"
	"etcpve/cfs/cluster"
	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// rename gives a node that is down another name. What the tree has of it moves first and the
// definition changes last: until then the node cannot come back under either name with
// guests that it does not have, and what was interrupted can be run again.
func rename(ctx context.Context, c *cli.Call) error {
	old, name, d := c.Value("node"), c.Value("name"), of(c)
	p := mountedTree{mount: pvefs.At(or(c, "mount", defaultMount)), node: name, say: func(format string, args ...any) { fmt.Fprintf(c.Out, format+"\n", args...) }}
	if old == name {
		return fmt.Errorf("node %s already has that name", old)
	}
	r := cluster.Renaming{Node: old, Name: name, Only: true}
	err := d.ask("rename", r, nil)
	lone := err != nil && err.Error() == cluster.ErrAlone.Error()
	if lone {
		_, err = p.mount.Stat("nodes/" + old)
	}
	if err != nil {
		return err
	}
	if err := p.checkTargets(old); err != nil {
		return fmt.Errorf("rename node %s: %w", old, err)
	}
	paused, err := p.pause(old)
	if err != nil {
		return err
	}
	if err := p.renameFiles(ctx, old); err != nil {
		return fmt.Errorf("rename node %s: %w; run the command again to continue", old, err)
	}
	if r.Only = false; !lone {
		if err := d.ask("rename", r, nil); err != nil {
			return err
		}
	}
	if err := p.removeNodeDirs(ctx, old); err != nil {
		p.say("could not remove nodes/%s: %v", old, err)
	}
	next := "and start pmxcfs on it"
	if lone {
		next = "and run 'systemctl restart pve-cluster pveagent' before you use, stop or reboot its guests"
	}
	fmt.Fprintf(c.Out, "node %s was renamed to %s: change the machine's host name to match, %s\n", old, name, next)
	for _, line := range paused {
		fmt.Fprintf(c.Out, "when it is back online, and not before, run: %s\n", line)
	}
	if lone {
		return p.mount.Save(pausedFile(old), nil) // for removeFormerNames
	}
	return p.remove(pausedFile(old))
}

// removeFormerNames removes what the daemons of a standalone node have made again under its old
// name, between a rename and their restart. A directory with any other file stays.
func (p mountedTree) removeFormerNames() error {
	if isStandalone, err := p.missing(corosync.File); err != nil || !isStandalone {
		return err
	}
	marks, err := filepath.Glob(p.mount.Path(pausedFile("*")))
	for _, mark := range marks {
		old := strings.TrimPrefix(mark, p.mount.Path(pausedFile("")))
		if info, err := os.Stat(mark); err != nil || info.Size() > 0 || old == p.node {
			continue
		}
		if p.hasOnlyMadeFiles(old) {
			err = errors.Join(err, os.RemoveAll(p.mount.Path("nodes/"+old)))
		}
		err = errors.Join(err, os.Remove(mark))
	}
	return err
}

func (p mountedTree) hasOnlyMadeFiles(node string) bool {
	err := fs.WalkDir(os.DirFS(p.mount.Path("nodes/"+node)), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !slices.Contains(made, name) {
			return fs.ErrExist
		}
		return err
	})
	return err == nil
}

// renameFiles moves a node's directory and changes the references to it, in one commit.
func (p mountedTree) renameFiles(ctx context.Context, old string) error {
	var done []string
	err := p.mount.Together(ctx, "rename node "+old+" to "+p.node, func(tree pvefs.Tree) error {
		in := p
		in.mount, done = tree, nil
		if tree.Dir() != p.mount.Dir() { // nothing is done before the commit
			in.say = func(format string, args ...any) { done = append(done, fmt.Sprintf(format, args...)) }
		}
		if err := in.moveNode(old); err != nil {
			return err
		}
		return in.renameReferences(ctx, old)
	})
	for i := 0; i < len(done) && err == nil; i++ {
		p.say("%s", done[i])
	}
	return err
}

// made are the files of a node that it makes anew under another name.
var made = []string{"pve-ssl.pem", "pve-ssl.key", "lrm_status", "ssh_known_hosts"}

// checkTargets refuses a new name below which one of the node's files exists already.
func (p mountedTree) checkTargets(old string) error {
	if missing, err := p.missing("nodes/" + old); err != nil || missing {
		return err
	}
	return fs.WalkDir(os.DirFS(p.mount.Path("nodes/"+old)), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || slices.Contains(made, name) {
			return err
		}
		target := p.mount.Path("nodes/" + p.node + "/" + name)
		if _, err := os.Lstat(target); err == nil {
			return fmt.Errorf("%s: already exists; remove it, or choose another name", target)
		}
		return nil
	})
}

// moveNode moves all files that a node has in the tree to its new name.
func (p mountedTree) moveNode(old string) error {
	for _, dir := range layout.Skeleton(p.node) {
		if err := p.mount.MkdirAll(dir); err != nil {
			return err
		}
	}
	from, to := p.mount.Path("nodes/"+old), "nodes/"+p.node
	if missing, err := p.missing("nodes/" + old); err != nil || missing {
		return err // it has moved before, or the node has never run
	}
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := to + strings.TrimPrefix(path, from)
		switch {
		case e.IsDir():
			return p.mount.MkdirAll(target)
		case filepath.Dir(path) == from && slices.Contains(made, e.Name()):
			return os.Remove(path)
		}
		if _, err := os.Lstat(p.mount.Path(target)); err == nil {
			return fmt.Errorf("%s: already exists", p.mount.Path(target))
		}
		if layoutGuest(path, p.mount) {
			p.say("moved %s", strings.TrimPrefix(p.mount.Path(target), p.mount.Dir()+"/"))
		}
		return os.Rename(path, p.mount.Path(target))
	})
}

// adoptionTimeout is how long the daemon may take to notice that a name is no member's any more.
const adoptionTimeout = 10 * time.Second

// removeNodeDirs removes the empty directories of a node's old name. The mount refuses that while
// the name is a member's.
func (p mountedTree) removeNodeDirs(ctx context.Context, old string) error {
	if missing, err := p.missing("nodes/" + old); err != nil || missing {
		return err
	}
	var dirs []string
	if err := filepath.WalkDir(p.mount.Path("nodes/"+old), func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	}); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, adoptionTimeout)
	defer cancel()
	for _, dir := range slices.Backward(dirs) {
		err := os.Remove(dir)
		for ; errors.Is(err, fs.ErrPermission) && ctx.Err() == nil; err = os.Remove(dir) {
			time.Sleep(100 * time.Millisecond)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func layoutGuest(path string, mount pvefs.Tree) bool {
	_, ok := layout.GuestOf(strings.TrimPrefix(path, mount.Dir()+"/"))
	return ok
}

// renameReferences writes the new name of a node in all files that name it.
func (p mountedTree) renameReferences(ctx context.Context, old string) error {
	changed, err := attachment.RenameNode(ctx, p.mount, old, p.node)
	for _, path := range changed {
		p.say("changed %s", path)
	}
	return err
}
