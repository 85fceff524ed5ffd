package verbs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/node"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// FsckVolume returns the volume that fsck would check for a key, which is rootfs by default.
func FsckVolume(c *guest.Config, key string) (guest.Volume, error) {
	key = cmp.Or(key, "rootfs")
	if !c.Main.Has(key) {
		return guest.Volume{}, fmt.Errorf("container %d has no %s", c.VMID, key)
	}
	return guest.ParseVolume(layout.LXC, key, c.Main.Get(key))
}

// CheckFsck returns the volume with a key, or why its file system cannot be checked now.
func CheckFsck(ctx context.Context, j job.Job, c *guest.Config, key string) (guest.Volume, error) {
	v, err := FsckVolume(c, key)
	if err != nil {
		return v, err
	}
	if c.Main.Bool(layout.LXC, "template") {
		return v, errors.New("cannot run fsck on a template, whose volumes are read-only: check a full clone instead")
	}
	if isDirectory(j, v.Volume) {
		return v, fmt.Errorf("%s: '%s' is a directory volume, which has no file system to check", v.Key, v.Volume)
	}
	running, err := j.Running(ctx, j.VMID)
	if running {
		return v, errors.New("cannot run fsck on active container: shut it down first")
	}
	return v, err
}

func isDirectory(j job.Job, volume string) bool {
	if at, err := j.Catalog.Locate(volume); err == nil {
		return at.Volume.Format == "subvol"
	}
	info, err := os.Stat(volume)
	return err == nil && info.IsDir()
}

// fsck checks and repairs the file system on a volume. The guest's lock keeps the agent from starting it meanwhile.
func fsck(ctx context.Context, j job.Job) error {
	return j.WithLock(ctx, j.VMID, func(held conf.Files) error {
		j.Files = held
		c, err := j.Unlocked(ctx)
		if err != nil {
			return err
		}
		v, err := CheckFsck(ctx, j, c, j.Text("device"))
		if err != nil {
			return err
		}
		refused, err := j.Catalog.CheckDrives(ctx, c, true)
		if err = cmp.Or(err, refused[v.Key]); err != nil {
			return fmt.Errorf("%s: %w", v.Key, err)
		}
		path, err := j.Catalog.ActivePath(ctx, v.Volume, "")
		if err != nil {
			return err
		}
		return runFsck(ctx, j, path)
	})
}

// fsckHasRepaired is the exit status of an fsck that has corrected all errors.
const fsckHasRepaired = 1

func runFsck(ctx context.Context, j job.Job, path string) error {
	argv := []string{"fsck", "-a", "-l"}
	if j.Bool("force") {
		argv = append(argv, "-f")
	}
	if err := j.Keep(job.BegunKey, "1"); err != nil {
		return err
	}
	output, err := host.System{}.Run(ctx, node.OnFileSystem(path, argv...))
	for line := range strings.Lines(string(output)) {
		j.Log.Printf("%s", strings.TrimSuffix(line, "\n"))
	}
	exit, hasExited := errors.AsType[*host.ExitError](err)
	if hasExited && exit.Code == fsckHasRepaired {
		return nil
	}
	wasKilled := !hasExited || exit.Code < 0
	j.Log.RepairOnFailure(wasKilled)
	return err
}

// repairFsck removes the mark of a check that was killed, with which the volume would refuse every mount.
func repairFsck(ctx context.Context, j job.Job) error {
	if !j.Bool(job.BegunKey) {
		return nil
	}
	return j.WithLock(ctx, j.VMID, func(held conf.Files) error {
		c, err := held.Load(ctx, j.VMID)
		if err != nil {
			return job.Gone(err)
		}
		v, err := CheckFsck(ctx, j, c, j.Text("device"))
		if err == nil {
			err = j.Guest.(node.Node).Release(ctx, v.Volume)
		}
		if err != nil { // a failed repair would keep the next check from running
			j.Log.Warnf("the file system may still be marked as being checked: %s", err)
		}
		return nil
	})
}
