package space

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/reserve"
)

// plainFileSystems store data as it is.
var plainFileSystems = []int64{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC}

func usageOf(fs *unix.Statfs_t) Usage {
	u := Usage{Kind: FileSystem, Compresses: !slices.Contains(plainFileSystems, int64(fs.Type))}
	u.Size, u.Free = reserve.Space(fs)
	return u
}

// OfFiles returns the usage of the file system of a directory, which need not exist yet, and of a task's files in it.
func OfFiles(dir string, own ...string) (Usage, error) {
	var fs unix.Statfs_t
	err := unix.Statfs(dir, &fs)
	if parent := filepath.Dir(dir); errors.Is(err, unix.ENOENT) && parent != dir {
		return OfFiles(parent, own...)
	}
	u := usageOf(&fs)
	for _, path := range own {
		var file unix.Stat_t
		// A directory would have to be walked, and an empty file may be filled under another name.
		if unix.Stat(path, &file) != nil || file.Mode&unix.S_IFMT != unix.S_IFREG || file.Size == 0 {
			u.IsOwnUnknown = true
		}
		u.Own += file.Blocks * 512
	}
	return u, err
}

// WatchTemporary adds a temporary file or directory that another program fills to the task of ctx. It
// may lose its name, but its space is free only when Guard returns. The remedy is for the error.
func WatchTemporary(ctx context.Context, path, remedy string) error {
	g, isGuarded := ctx.Value(guardKey{}).(*guard)
	if !isGuarded {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	g.polling.Go(func() {
		<-g.ctx.Done()
		f.Close()
	})
	measure := func(context.Context, []string) (Usage, error) {
		var fs unix.Statfs_t
		var file unix.Stat_t
		err := errors.Join(unix.Fstatfs(int(f.Fd()), &fs), unix.Fstat(int(f.Fd()), &file))
		u := usageOf(&fs)
		u.Own, u.IsOwnUnknown = file.Blocks*512, file.Mode&unix.S_IFMT == unix.S_IFDIR
		return u, err
	}
	g.watch(ctx, path, &Pool{place: "in " + filepath.Dir(path), remedy: ": " + remedy, measure: measure}, path, 0)
	return nil
}
