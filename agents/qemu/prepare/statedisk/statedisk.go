// Package statedisk reads and writes the small volumes that hold the state of a VM's firmware and
// TPM, in any format and on any storage.
package statedisk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/blockdev"
	"etcpve/cfs/layout/statefile"
)

// A Runner runs a command of the machine.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// A Disk is a volume whose content fits into memory.
type Disk struct {
	blockdev.Volume
	Run     Runner
	Scratch string // a directory for the raw form of other formats

	// Grow enlarges a volume of a storage. It is nil for a plain file.
	Grow func(ctx context.Context, bytes int64) error

	InUse bool // another program may hold its write lock, which Read then ignores
}

// IsPlain reports whether the disk can be read and written without qemu-img.
func (d Disk) IsPlain() bool { return d.Format == "raw" && d.Protocol == nil }

// viaRawFile calls do with the name of a temporary file, and what qemu-img may open.
func (d Disk) viaRawFile(do func(raw string, files *confine.Files) error) error {
	work, err := os.MkdirTemp(d.Scratch, "state-") // other VMs start at the same time
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	return do(filepath.Join(work, "raw"), d.Files().With(confine.Files{Write: []string{work}}))
}

// Read returns the start of the disk, up to a limit in bytes. A file that is not there is empty.
func (d Disk) Read(ctx context.Context, limit int64) (content []byte, err error) {
	readFile := func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		content, err = io.ReadAll(io.LimitReader(f, limit))
		return err
	}
	if d.IsPlain() {
		if err = readFile(d.Path); errors.Is(err, os.ErrNotExist) && !d.Device {
			err = nil
		}
		return content, err
	}
	err = d.viaRawFile(func(raw string, files *confine.Files) error {
		argv := []string{"qemu-img", "dd", "-f", d.Format, "-O", "raw"}
		if d.InUse {
			argv = append(argv, "-U")
		}
		argv = append(argv, fmt.Sprint("bs=", limit), "count=1", "if="+d.Filename(), "of="+raw)
		if _, err := d.Run.Run(ctx, host.Command{Argv: argv, Confine: files}); err != nil {
			return err
		}
		return readFile(raw)
	})
	return content, err
}

// Write puts content at the start of a disk of which size bytes were read, and syncs it.
func (d Disk) Write(ctx context.Context, size int, content []byte) error {
	if size < len(content) {
		if err := d.enlarge(ctx, len(content)); err != nil {
			return fmt.Errorf("the volume has %d bytes, but needs %d: %w", size, len(content), err)
		}
	}
	if !d.IsPlain() {
		return d.viaRawFile(func(raw string, files *confine.Files) error {
			if err := os.WriteFile(raw, content, 0o600); err != nil {
				return err
			}
			// "-S 0" makes it one request. With a write cache, qemu-img would not report a failed flush.
			argv := []string{"qemu-img", "convert", "-q", "-n", "-S", "0", "-t", "writethrough", "-f", "raw", "-O", d.Format, raw, d.Filename()}
			_, err := d.Run.Run(ctx, host.Command{Argv: argv, Confine: files})
			return err
		})
	}
	f, err := os.OpenFile(d.Path, os.O_WRONLY, 0)
	if errors.Is(err, os.ErrNotExist) && !d.Device {
		return statefile.Write(d.Path, content, 0o600)
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	return errors.Join(err, f.Sync(), f.Close())
}

func (d Disk) enlarge(ctx context.Context, size int) error {
	const sector = 512
	size = (size + sector - 1) / sector * sector
	switch {
	case d.IsPlain() && !d.Device: // the file grows as it is written
		return nil
	case d.Grow != nil:
		return d.Grow(ctx, int64(size))
	}
	files := d.Files()
	_, err := d.Run.Run(ctx, host.Command{Argv: []string{"qemu-img", "resize", "-q", "-f", d.Format, d.Filename(), strconv.Itoa(size)}, Confine: &files})
	return err
}
