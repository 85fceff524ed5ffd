package inside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/spill"
	"etcpve/agents/qemu/archive/vma"
	"etcpve/agents/storage/filerestore"
)

// Unpack finds the disks in an archive: where they are, or if it has no seek table, in files
// without a name, which go with this process.
func (g *Guest) Unpack(ctx context.Context, file string) (disks []filerestore.Disk, done func(), err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, nil, err
	}
	open := []*os.File{f}
	done = func() {
		for _, f := range open {
			f.Close()
		}
	}
	if disks, err = inPlace(f); errors.Is(err, vma.ErrSequential) {
		disks, open, err = extract(ctx, f, g.scratch, open)
		if errors.Is(err, syscall.ENOSPC) {
			err = fmt.Errorf("the backup must be decompressed before it can be read: %w: free some space, or decompress it on its storage", err)
		}
	}
	if err != nil {
		done()
		return nil, nil, fmt.Errorf("%s: %w", file, err)
	}
	return disks, done, nil
}

func inPlace(f *os.File) (disks []filerestore.Disk, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	_, all, err := vma.Index(f, info.Size())
	for _, d := range all {
		disks = append(disks, filerestore.Disk{Name: d.Name, Size: d.Size, Content: d})
	}
	return disks, err
}

// extract makes a file of each disk of an archive, and adds it to the open ones.
func extract(ctx context.Context, file io.Reader, dir string, open []*os.File) (disks []filerestore.Disk, _ []*os.File, err error) {
	plain, stop, err := compressed.OpenLarge(ctx, file)
	if err != nil {
		return nil, open, err
	}
	defer stop()
	archive, err := vma.Open(plain)
	if err != nil {
		return nil, open, err
	}
	byName := map[string]*os.File{}
	for _, d := range archive.Devices {
		f, err := spill.File(dir)
		if err != nil {
			return nil, open, err
		}
		open = append(open, f)
		if err := f.Truncate(d.Size); err != nil {
			return nil, open, err
		}
		byName[d.Name] = f
		disks = append(disks, filerestore.Disk{Name: d.Name, Size: d.Size, Content: f})
	}
	return disks, open, archive.Extract(func(d *vma.Device, offset int64, data []byte, _ int) error {
		_, err := spill.Sparing{File: byName[d.Name]}.WriteAt(data, offset) // zeros are there already
		return errors.Join(err, ctx.Err())
	})
}
