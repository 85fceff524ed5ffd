package pvesm

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/qemu/archive/inside"
	"etcpve/agents/storage"
	"etcpve/agents/storage/filerestore"
	"etcpve/agents/storage/filerestore/backupfs"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// files are the commands that read single files of backups.
func (p Node) files(volume cli.Param) []cli.Command {
	param := func(name string, rule *schema.Property) cli.Param { return cli.Param{Name: name, Rule: rule} }
	return []cli.Command{
		{Words: "file-restore list", Summary: "List the files in a directory of a backup.", Run: p.withIndex(p.listFiles),
			Args: []cli.Param{volume, param("path", schema.Text().Help("A directory in the backup; by default, its root directory."))}},
		{Words: "file-restore extract", Summary: "Extract a file from a backup to standard output. A directory is written as a zip archive.", Run: p.withIndex(p.extractFile),
			Args:    []cli.Param{volume, param("path", schema.Text().Must().Help("File or directory in the backup."))},
			Options: schema.Keys{"tar": schema.Bool().Else(0).Help("Write a directory as tar.zst instead of zip, which preserves owners and permissions.")}},
		{Words: "file-restore mount", Summary: "Mount a backup, or all backups of a storage, as a read-only directory tree. The command runs until the tree is unmounted.", Run: p.withIndex(p.mountFiles),
			Args: []cli.Param{param("source", schema.Text().Must().Help("Volume ID of a backup, or the name of a storage.")), param("directory", schema.Text().Must().Help("The mount point."))}},
	}
}

// withIndex gives a command the guest that reads the disks of VMs, for as long as it runs.
func (p Node) withIndex(run func(context.Context, *cli.Call, *filerestore.Index) error) func(context.Context, *cli.Call) error {
	return func(ctx context.Context, c *cli.Call) error {
		guest := inside.New(inside.Default)
		defer guest.Close()
		return run(ctx, c, &filerestore.Index{Disks: guest, API: p.API})
	}
}

func (p Node) listFiles(ctx context.Context, c *cli.Call, x *filerestore.Index) error {
	backup, err := x.VolumeForCommand(p.Catalog, c.Value("volume"))
	if err != nil {
		return err
	}
	entries, err := filerestore.ListPlain(ctx, backup, c.Value("path"))
	for _, e := range entries {
		name := path.Base(e.Path)
		if quoted := strconv.Quote(name); quoted != `"`+name+`"` {
			name = quoted // a guest chooses no escape sequences for the terminal
		}
		modified := "-          -       " // as many fields as a date and time have
		if e.HasTime() {
			modified = time.Unix(e.Modified, 0).Format(time.DateTime)
		}
		fmt.Fprintf(c.Out, "%c %12d %s %s\n", cmp.Or(e.Kind, '?'), e.Size, modified, name)
	}
	return err
}

func (p Node) extractFile(ctx context.Context, c *cli.Call, x *filerestore.Index) error {
	backup, err := x.Volume(p.Catalog, c.Value("volume"))
	if err != nil {
		return err
	}
	return filerestore.Extract(ctx, backup, c.Value("path"), c.Bool("tar"), func(string) io.Writer { return c.Out })
}

func (p Node) mountFiles(ctx context.Context, c *cli.Call, x *filerestore.Index) error {
	source := c.Value("source")
	volumes := map[string]string{"": source}
	if !strings.ContainsAny(source, ":/") {
		all, err := p.List(ctx, source, storage.Backup, 0)
		if err != nil {
			return err
		}
		clear(volumes)
		for _, i := range all {
			volumes[strings.TrimPrefix(i.Name, "backup/")] = source + ":" + i.Name
		}
	}
	backups := map[string]filerestore.Backup{}
	for dir, volume := range volumes {
		backup, err := x.Volume(p.Catalog, volume)
		if err != nil {
			return err
		}
		backups[dir] = backup
	}
	return backupfs.Serve(ctx, c.Value("directory"), backups, func(err error) { fmt.Fprintf(c.Err, "%q\n", err) })
}
