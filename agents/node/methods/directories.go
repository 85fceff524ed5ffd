package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/node/systemd"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// Tasks about disks that are mounted, as Proxmox VE calls them.
const (
	mountTask   = "dircreate"
	unmountTask = "dirremove"
)

// directories are the methods about disks with a file system, which systemd mounts.
func (d domain) directories() []method.Method {
	const at = " /nodes/{node}/disks/directory"
	modify := method.On("/", "Sys.Modify")
	name := schema.Keys{"name": schema.Named("pve-storage-id").Must().Help("Name of the mount point below " + mounts + ", and of the storage on it.")}
	return []method.Method{
		{At: "GET" + at, Text: "List the disks that are mounted for directory storages.", OnNode: true, Needs: method.On("/", "Sys.Audit"), Columns: "path device type options", Do: func(context.Context, *method.Call) (any, error) {
			return d.mountUnits()
		}},
		{At: "POST" + at, Text: "Format an unused disk and mount it for a directory storage.", OnNode: true, Needs: modify, Do: d.makeDirectory, Keys: name.With(tasks.Parameters(mountTask))},
		{At: "DELETE" + at + "/{name}", Text: "Unmount a disk that was mounted for a directory storage, and stop mounting it at boot.", OnNode: true, Needs: modify, Do: d.vacate(unmountTask), Keys: name.With(tasks.Parameters(unmountTask))},
	}
}

// mounts is where these disks are mounted.
const mounts = "/mnt/pve"

// unit is the file by which systemd mounts a directory. A hyphen stands for a slash there.
func (d domain) unit(name string) string {
	return d.etc("systemd/system/mnt-pve-" + strings.ReplaceAll(name, "-", `\x2d`) + ".mount")
}

// mountUnits are the disks that are mounted so.
func (d domain) mountUnits() ([]method.Record, error) {
	names, err := filepath.Glob(d.etc("systemd/system/mnt-pve-*.mount"))
	all := []method.Record{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		r := method.Record{"unitfile": name}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			if to := map[string]string{"What": "device", "Where": "path", "Type": "type", "Options": "options"}[key]; to != "" {
				r[to] = value
			}
		}
		all = append(all, r)
	}
	return all, err
}

func (d domain) makeDirectory(ctx context.Context, c *method.Call) (any, error) {
	if err := d.Systemd.Booted(); err != nil {
		return nil, err
	}
	if _, err := os.Stat(d.unit(c.Values["name"])); err == nil {
		return nil, method.BadParameter(map[string]string{"name": "a disk is already mounted under this name"})
	}
	return d.occupy(mountTask)(ctx, c)
}

// mount formats a disk and has systemd mount it, now and at each start.
func (d domain) mount(ctx context.Context, r task.Request, log *task.Log) error {
	if err := d.Systemd.Booted(); err != nil {
		return err
	}
	disks, err := d.blankDisks(ctx, r, log)
	if err != nil {
		return err
	}
	kind := r.Params["filesystem"]
	if kind != "xfs" {
		kind = "ext4"
	}
	if err := d.told(ctx, log, host.Command{Argv: []string{"mkfs." + kind, "-q", disks[0]}}); err != nil {
		return err
	}
	id, err := d.Run.Run(ctx, host.Command{Argv: []string{"blkid", "--match-tag", "UUID", "--output", "value", disks[0]}})
	if err != nil {
		return err
	}
	at, unit := filepath.Join(mounts, r.ID), d.unit(r.ID)
	text := fmt.Sprintf("[Unit]\nDescription=Mount storage '%s' under %s\n\n[Mount]\nWhat=/dev/disk/by-uuid/%s\nWhere=%s\nType=%s\nOptions=defaults\n\n[Install]\nWantedBy=multi-user.target\n", r.ID, mounts, strings.TrimSpace(string(id)), at, kind)
	if err := host.WriteShared(unit, []byte(text)); err != nil {
		return err
	}
	if err := errors.Join(d.Systemd.Enable(ctx, filepath.Base(unit), true), d.Systemd.Reload(ctx)); err != nil {
		return err
	}
	if err := d.Systemd.Run(ctx, systemd.Job{Verb: "start", Unit: filepath.Base(unit)}); err != nil {
		return err
	}
	return d.define(ctx, r, schema.Values{"type": "dir", "path": at, "is_mountpoint": "1", "content": "images,rootdir,vztmpl,iso,backup,snippets"})
}

// unmount takes back what mount has done.
func (d domain) unmount(ctx context.Context, r task.Request, log *task.Log) error {
	unit, at := d.unit(r.ID), filepath.Join(mounts, r.ID)
	text, err := os.ReadFile(unit)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("no disk is mounted at /mnt/pve/%s on this node", r.ID)
	}
	if err == nil {
		err = d.Systemd.Run(ctx, systemd.Job{Verb: "stop", Unit: filepath.Base(unit)})
	}
	if err == nil {
		err = d.Systemd.Enable(ctx, filepath.Base(unit), false)
	}
	if err == nil {
		err = os.Remove(unit)
	}
	if err == nil {
		err = d.Systemd.Reload(ctx)
	}
	if err == nil {
		err = d.forget(ctx, r, "dir", at, log)
	}
	if err != nil || r.Params["cleanup-disks"] != "1" {
		return err
	}
	_, what, _ := strings.Cut(string(text), "\nWhat=")
	what, _, _ = strings.Cut(what, "\n")
	device, err := d.Run.Run(ctx, host.Command{Argv: []string{"blkid", "--uuid", filepath.Base(what)}})
	if err != nil {
		return err
	}
	return d.wipe(ctx, task.Request{Params: map[string]string{"disk": strings.TrimSpace(string(device))}}, log)
}
