package pvesm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"etcpve/agents/kit/progress"
	"etcpve/agents/storage"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
)

func vmidOf(c *cli.Call) uint32 {
	n, err := strconv.ParseUint(c.Value("vmid"), 10, 32)
	if err != nil {
		return 0 // not given; its form was checked
	}
	return uint32(n)
}

func (p Node) path(ctx context.Context, c *cli.Call) error {
	path, err := p.MountedPath(ctx, c.Value("volume"))
	if err != nil {
		return err
	}
	fmt.Fprintln(c.Out, path)
	return nil
}

func streamOf(c *cli.Call) storage.Stream {
	return storage.Stream{
		Format: c.Value("format"), Snapshot: c.Value("snapshot"), Base: c.Value("base"), Snapshots: c.Bool("with-snapshots"),
	}
}

func (p Node) export(ctx context.Context, c *cli.Call) error {
	volume := c.Value("volume")
	bytes, _ := p.Size(ctx, volume) // what has no size is not measured, or refused below
	screen := tools.NewScreen(c.Err)
	defer screen.Close()
	meter := progress.New(func(format string, args ...any) { screen.Line(fmt.Sprintf(format, args...)) }, "")
	if name := c.Value("filename"); name != "-" {
		f, err := os.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		err = errors.Join(p.Export(ctx, volume, streamOf(c), meter.Writer(f, bytes)), f.Close())
		if info, gone := os.Lstat(name); err != nil && gone == nil && info.Mode().IsRegular() {
			err = errors.Join(err, os.Remove(name)) // half a volume is none
		}
		return err
	}
	return p.Export(ctx, volume, streamOf(c), meter.Writer(c.Out, bytes))
}

func (p Node) load(ctx context.Context, c *cli.Call) error {
	from, err := source(ctx, c)
	if err != nil {
		return err
	}
	defer from.Close()
	id, err := p.Import(ctx, c.Value("volume"), streamOf(c), c.Bool("allow-rename"), nil, from)
	if err != nil {
		return err
	}
	if name := c.Value("delete-snapshot"); name != "" {
		if err := p.DeleteSnapshot(ctx, id.String(), name); err != nil {
			return err
		}
	}
	fmt.Fprintf(c.Out, "successfully imported '%s'\n", id)
	return nil
}
