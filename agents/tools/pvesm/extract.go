package pvesm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/archive/vma"
	"etcpve/agents/storage"
)

// Config returns the configuration of the guest in a backup: a volume, or a file of the
// node.
func (p Node) Config(ctx context.Context, volume string) (string, error) {
	path := volume
	if !filepath.IsAbs(path) {
		at, err := p.Locate(volume)
		if err != nil {
			return "", err
		}
		if at.Volume.Content != storage.Backup {
			return "", fmt.Errorf("unable to use volume %s - content type needs to be 'backup'", at.ID)
		}
		if d, ok := at.Plugin.(storage.Describer); ok {
			return d.GuestConfig(ctx, at.Config, at.Volume)
		}
		if path, err = at.Plugin.Path(at.Config, at.Volume, ""); err != nil {
			return "", err
		}
	}
	a, err := storage.ParseArchive(path, host.Location())
	if err != nil {
		return "", err
	}
	return configIn(ctx, p.Run, a, path)
}

// members are where archives of tar have the configuration, by the type of guest.
var members = map[string]string{"lxc": "./etc/vzdump/pct.conf", "openvz": "./etc/vzdump/vps.conf", "qemu": "./qemu-server.conf"}

// configIn returns the configuration in an archive. It is at the beginning: the
// rest is not read.
func configIn(ctx context.Context, run storage.Runner, a storage.Archive, path string) (string, error) {
	if a.Format == "tar" {
		out, err := run.Run(ctx, host.Command{Argv: []string{"tar", "-xOf", path, "--occurrence=1", members[a.Type]}})
		return string(out), err
	}
	if a.Decompressor == nil {
		f, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer f.Close()
		return vmaConfig(f, a.File)
	}
	from, stop := host.Pipe(ctx, run, host.Command{Argv: append(a.Decompressor[:len(a.Decompressor):len(a.Decompressor)], path)})
	defer stop()
	return vmaConfig(from, a.File)
}

func vmaConfig(from io.Reader, file string) (string, error) {
	a, err := vma.Open(from)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	text, there := a.Configs["qemu-server.conf"]
	if !there {
		return "", errors.New("ERROR: archive contains no configuration file")
	}
	return text, nil
}
