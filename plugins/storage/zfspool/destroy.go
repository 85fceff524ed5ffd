package zfspool

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/plugins/storage/block"
)

// A data set is busy for a moment after somebody has closed its device: udev looks
// at what was written, and a target lets go late.
const (
	busyPause = time.Second
	busyTries = 10
)

func isBusy(err error) bool { return err != nil && strings.Contains(err.Error(), "dataset is busy") }

// doUnmounting runs a command that has to unmount a container's dataset or its snapshot. A look into
// .zfs from inside a container stacks 40 mounts of a snapshot on the node, and ZFS removes only one.
func (p Plugin) doUnmounting(ctx context.Context, name string, argv ...string) error {
	err := p.do(ctx, argv...)
	dataset, _, _ := strings.Cut(name, "@")
	if v, _ := p.Parse(path.Base(dataset)); !isBusy(err) || v.Format != storage.Subvol {
		return err
	}
	rows, _ := p.ask(ctx, "findmnt", "--list", "--noheadings", "--types=zfs", "--output=SOURCE") // the next try reports what stays mounted
	done := map[string]bool{}
	for _, row := range rows {
		source := row[0]
		isOurs := strings.HasPrefix(source, dataset+"@") && (name == dataset || name == source)
		if isOurs && !done[source] {
			done[source] = true
			_ = p.do(ctx, "umount", "--all-targets", "--no-canonicalize", source)
		}
	}
	if len(done) == 0 {
		return err
	}
	return p.do(ctx, argv...)
}

// rename gives a dataset another name.
func (p Plugin) rename(ctx context.Context, from, to string) error {
	return p.doUnmounting(ctx, from, "zfs", "rename", from, to)
}

// destroy removes a data set or a snapshot, named by the last word, and waits while it is busy.
func (p Plugin) destroy(ctx context.Context, words ...string) error {
	for try := 1; ; try++ {
		err := p.doUnmounting(ctx, words[len(words)-1], append([]string{"zfs", "destroy"}, words...)...)
		switch {
		case !isBusy(err):
			return err
		case try == 1:
			_ = p.do(ctx, "udevadm", "settle", "--timeout=30") // where there is udev; the tries follow either way
			continue
		case try > busyTries:
			if users, _ := block.Users(ctx, p.run, zvolDevice(words[len(words)-1])); users != "" { // a file system has no device
				err = fmt.Errorf("%w: in use by %s", err, users)
			}
			return err
		}
		if wait.Sleep(ctx, busyPause) != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}
