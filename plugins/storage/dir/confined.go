package dir

import (
	"context"
	"fmt"
	"os"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
)

// runOnImage runs a command that opens the image of a volume, confined to its files.
func (p Plugin) runOnImage(ctx context.Context, v storage.Volume, path string, argv ...string) error {
	files, err := storage.ImageFiles(v, path)
	if err != nil {
		return fmt.Errorf("%s: %w", v.Name, err)
	}
	_, err = p.Run.Run(ctx, host.Command{Argv: argv, Confine: &files})
	return err
}

// runIntoFile is runOnImage for a command that reads the image and creates a file.
func (p Plugin) runIntoFile(ctx context.Context, v storage.Volume, path, target string, argv ...string) error {
	files, err := storage.ImageFiles(v, path)
	if err != nil {
		return fmt.Errorf("%s: %w", v.Name, err)
	}
	if err := confine.Create(target, 0o644); err != nil {
		return err
	}
	_, err = p.Run.Run(ctx, host.Command{Argv: argv, Confine: files.ReadOnly().With(confine.Files{Write: []string{target}})})
	return err
}

// createOnBase makes the image of a linked clone, or none.
func (p Plugin) createOnBase(ctx context.Context, c *storage.Config, base storage.Volume, path string) error {
	below, err := p.Path(c, base, "")
	if err != nil {
		return err
	}
	backing := fmt.Sprintf("../%d/%s", base.VMID, base.File)
	if err = p.runIntoFile(ctx, base, below, path, "qemu-img", "create", "-b", backing, "-F", base.Format, "-f", "qcow2", path); err != nil {
		_ = os.Remove(path) // it may not have been made
	}
	return err
}
