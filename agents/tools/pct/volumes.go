package pct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/inside"
	"etcpve/agents/lxc/mounted"
	"etcpve/agents/lxc/verbs"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/render"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// volumes are the commands about the file systems of a container.
func (p Node) volumes() []cli.Command {
	return []cli.Command{
		{Words: "mount", Summary: "Mount the volumes of a container on the node, and lock it.", Run: p.withoutStart(Node.mount), Args: vmid()},
		{Words: "unmount", Summary: "Unmount the volumes that pct mount has mounted, and unlock the container.", Run: p.using(p.unmount), Args: vmid()},
		{Words: "unlock", Summary: "Remove the lock of a container, for example after an interrupted task.", Run: p.using(p.unlock), Args: vmid()},
		{Words: "rescan", Summary: "Rescan the storages: update the volume sizes in container configurations, and add unreferenced volumes as unused.", Run: p.rescan, Options: schema.Keys{
			"vmid":   method.VMID().Help("Rescan only the container with this VMID."),
			"dryrun": schema.Bool().Else(0).Help("Only show what would be done; change nothing."),
		}},
		{Words: "df", Summary: "Show the disk usage of a container's volumes.", Run: p.withoutStart(Node.df), Args: vmid()},
		{Words: "fstrim", Summary: "Run fstrim on a container's file systems, so that the storage can reclaim unused blocks.", Run: p.withoutStart(Node.fstrim), Args: vmid(),
			Options: schema.Keys{"ignore-mountpoints": schema.Bool().Help("Trim only the root file system and skip the mount points.")}},
	}
}

// load reads the configuration of a container of this node.
func (p Node) load(ctx context.Context, c *cli.Call) (uint32, *guest.Config, bool, error) {
	n, _ := layout.ParseVMID(id(c))
	_, runs, err := p.process(c)
	if err != nil {
		return n, nil, false, err
	}
	file, err := p.node().Load(ctx, n)
	return n, file, runs, err
}

// withoutStart keeps a stopped container from being started during a command.
func (p Node) withoutStart(run func(Node, context.Context, *cli.Call) error) func(context.Context, *cli.Call) error {
	return func(ctx context.Context, c *cli.Call) error {
		n, _ := layout.ParseVMID(id(c))
		if err := p.node().RefuseHeldElsewhere(ctx, n); err != nil {
			return err
		}
		resume, err := p.node().PauseReplication(ctx, n)
		defer resume()
		if err != nil {
			return err
		}
		unlock, err := p.node().Lock(ctx, n) // which the agent needs for a start
		if err != nil {
			return err
		}
		held := p
		if _, file, runs, err := p.load(ctx, c); err != nil || runs { // the command says what is wrong
			unlock()
		} else {
			defer unlock()
			held.Locks = ""
			if err := p.checkDrives(ctx, file); err != nil {
				return err
			}
		}
		return p.using(func(ctx context.Context, c *cli.Call) error { return run(held, ctx, c) })(ctx, c)
	}
}

// checkDrives refuses the volumes that a container may not write to.
func (p Node) checkDrives(ctx context.Context, file *guest.Config) error {
	refused, err := p.Storages.CheckDrives(ctx, file, true)
	for _, key := range slices.Sorted(maps.Keys(refused)) {
		err = errors.Join(err, fmt.Errorf("%s: %w", key, refused[key]))
	}
	return err
}

// using has the node let go of the volumes of a container after a command, unless they are mounted
// or the container runs.
func (p Node) using(run func(context.Context, *cli.Call) error) func(context.Context, *cli.Call) error {
	return func(ctx context.Context, c *cli.Call) error {
		work, end := p.Storages.Use(ctx, func() (all []string) {
			n, file, runs, err := p.load(ctx, c)
			if is, _ := p.tree(n).Is(); err != nil || !is && !runs { // the command says what is wrong
				return nil
			}
			for _, v := range guest.Volumes(layout.LXC, file.Main) {
				all = append(all, v.Volume)
			}
			return all
		})
		return errors.Join(run(work, c), end())
	}
}

// tree is where a container is mounted for people, and by liblxc.
func (p Node) tree(vmid uint32) mounted.Tree {
	return mounted.Tree{Catalog: p.Storages, Dir: filepath.Join(p.Path, fmt.Sprint(vmid), "rootfs")}
}

func (p Node) mount(ctx context.Context, c *cli.Call) error {
	n, file, runs, err := p.load(ctx, c)
	if err != nil {
		return err
	}
	volumes := file.Main
	if runs { // the file may name others, for its next start
		r, _, err := p.process(c)
		if err != nil {
			return err
		}
		volumes = r.Section()
	}
	if err := p.node().SetLock(ctx, n, guestkit.LockMounted); err != nil {
		return err
	}
	root, err := p.tree(n).Open(ctx, volumes)
	if err != nil {
		return errors.Join(err, p.node().RemoveLock(ctx, n, guestkit.LockMounted))
	}
	fmt.Fprintf(c.Out, "mounted CT %d in '%s'\n", n, p.tree(n).Dir)
	return root.Close()
}

func (p Node) unmount(ctx context.Context, c *cli.Call) error {
	n, file, _, err := p.load(ctx, c)
	if err != nil {
		return err
	}
	is, err := p.tree(n).Is()
	if err == nil && !is && file.Main.Get("lock") != guestkit.LockMounted {
		err = fmt.Errorf("container %d is not mounted", n)
	}
	if err == nil {
		err = p.tree(n).Close(ctx)
	}
	if err != nil {
		return err
	}
	return p.node().RemoveLock(ctx, n, guestkit.LockMounted)
}

func (p Node) unlock(ctx context.Context, c *cli.Call) error {
	n, file, _, err := p.load(ctx, c)
	if err == nil && file.Main.Get("lock") == guestkit.LockMounted { // which keeps mounted volumes from being copied or deleted
		err = p.tree(n).Close(ctx)
	}
	if err != nil {
		return err
	}
	return p.node().Unlock(ctx, n)
}

// rescan looks at one container, or at all of this node.
func (p Node) rescan(ctx context.Context, c *cli.Call) (failures error) {
	fmt.Fprintln(c.Out, "rescan volumes...")
	vmids, err := view.Node{Tree: p.Tree, Name: p.Node, Kind: layout.LXC}.VMIDs()
	if c.Has("vmid") {
		n, _, _, e := p.load(ctx, c)
		vmids, err = []uint32{n}, e
	}
	if err != nil {
		return err
	}
	asking := task.Asking{Tree: p.Tree, Node: p.Node, LogDir: p.TaskLogs, Line: func(text string) { fmt.Fprintln(c.Out, text) }}
	for _, n := range vmids {
		r := task.Request{Type: verbs.Rescan, ID: fmt.Sprint(n), User: method.Administrator.String(), Params: map[string]string{"dryrun": c.Value("dryrun")}}
		failures = errors.Join(failures, asking.Do(ctx, r))
	}
	return failures
}

// within shows the files of a container: those that it sees if it runs, else its volumes,
// mounted for that long.
func (p Node) within(ctx context.Context, c *cli.Call, do func(*inside.Root, *guest.Config) error) error {
	n, file, runs, err := p.load(ctx, c)
	if err != nil {
		return err
	}
	if runs {
		r, _, err := p.process(c)
		if err != nil {
			return err
		}
		root, err := inside.Open(fmt.Sprintf("/proc/%d/root", r.Init.PID), 0, 0)
		if err != nil {
			return err
		}
		defer root.Close()
		file.Main = r.Section() // the file may name other volumes and paths, for the next start
		return do(root, file)
	}
	if err := guestkit.CheckLock(file); err != nil {
		return err
	}
	// Its agent does not start it in the meantime.
	return p.node().WithLock(ctx, n, func(conf.Files) (err error) {
		tree := p.tree(n)
		tree.ReadOnly = file.Main.Bool(layout.LXC, "template")
		root, err := tree.Open(ctx, file.Main)
		if err != nil {
			return err
		}
		return errors.Join(do(root, file), root.Close(), p.tree(n).Close(context.WithoutCancel(ctx)))
	})
}

// human is a number of bytes with one decimal, and its unit.
func human(bytes uint64) string {
	size, unit, _ := strings.Cut(render.Bytes(float64(bytes), 1), " ")
	return size + unit[:1]
}

func (p Node) df(ctx context.Context, c *cli.Call) error {
	return p.within(ctx, c, func(root *inside.Root, file *guest.Config) error {
		rows := [][]string{{"MP", "Volume", "Size", "Used", "Avail", "Use%", "Path"}}
		for _, v := range guest.Volumes(layout.LXC, file.Main) {
			path := cmp.Or(v.Options["mp"], "/")
			fs, err := root.Space(path)
			if filepath.IsAbs(v.Volume) && isDir(v.Volume) { // a bind mount, which a stopped container lacks
				err = unix.Statfs(v.Volume, &fs)
			}
			if err != nil {
				return err
			}
			unit := uint64(fs.Bsize)
			used := fs.Blocks - fs.Bfree
			percent := 0.0
			if all := used + fs.Bavail; all > 0 {
				percent = 100 * float64(used) / float64(all)
			}
			rows = append(rows, []string{v.Key, v.Volume, human(fs.Blocks * unit), human(used * unit), human(fs.Bavail * unit), fmt.Sprintf("%.1f", percent), path})
		}
		widths := make([]int, len(rows[0]))
		for _, row := range rows {
			for i, cell := range row {
				widths[i] = max(widths[i], len(cell))
			}
		}
		for _, row := range rows {
			for i, cell := range row[:len(row)-1] {
				fmt.Fprintf(c.Out, "%-*s ", widths[i], cell)
			}
			fmt.Fprintln(c.Out, row[len(row)-1])
		}
		return nil
	})
}

func (p Node) fstrim(ctx context.Context, c *cli.Call) error {
	return p.within(ctx, c, func(root *inside.Root, file *guest.Config) (failures error) {
		for _, v := range guest.Volumes(layout.LXC, file.Main) {
			_, _, owned := v.Storage()
			if !owned || schema.IsTrue(v.Options["ro"], false) || v.Key != "rootfs" && c.Bool("ignore-mountpoints") {
				continue
			}
			if path, err := p.Storages.Path(v.Volume); err != nil || isDir(path) {
				failures = errors.Join(failures, err) // a directory has no file system of its own
				continue
			}
			path := cmp.Or(v.Options["mp"], "/")
			bytes, err := root.Trim(path)
			if err == nil {
				fmt.Fprintf(c.Out, "%s: %s (%d bytes) trimmed\n", path, strings.Replace(render.Bytes(float64(bytes), 1), ".0 ", " ", 1), bytes)
			}
			failures = errors.Join(failures, err)
		}
		return failures
	})
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
