package job

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/fetch"
	"etcpve/agents/kit/spill"
	"etcpve/agents/storage/cloudimage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// downloadKey is where a task notes its temporary directory, which Discard removes after a crash.
const downloadKey = "download"

func (j Job) makeDownloadDir() (string, error) {
	dir := filepath.Join(spill.Dir, "etcpve-import-"+rand.Text())
	if err := j.Keep(downloadKey, dir); err != nil {
		return "", err
	}
	return dir, os.Mkdir(dir, 0o700)
}

func (j Job) removeDownload() error {
	if dir := j.Text(downloadKey); dir != "" {
		return os.RemoveAll(dir)
	}
	return nil
}

// localImage returns the volume or path from which an import is read. A cloud image or a URL is
// downloaded and verified, and a compressed file is decompressed. The caller calls removeDownload,
// also after an error.
func (j Job) localImage(ctx context.Context, from, checksum string) (string, error) {
	if schema.IsImageName(from) {
		image, err := cloudimage.Find(j.Tree, from)
		if err == nil && checksum == "" {
			checksum, err = image.CurrentChecksum(ctx, j.Tree)
		}
		if err != nil {
			return "", err
		}
		from = image.URL
	}
	if !guest.IsURL(from) && !isCompressedFile(from) {
		return from, nil
	}
	if err := guest.CheckDownload(from, checksum); err != nil {
		return "", err
	}
	dir, err := j.makeDownloadDir()
	if err != nil {
		return "", err
	}
	if !guest.IsURL(from) {
		return decompress(ctx, from, dir)
	}
	j.Log.Printf("downloading %s", from)
	fetched := filepath.Join(dir, "download")
	if err := save(fetched, func(to io.Writer) error { return fetch.Client{Tree: j.Tree}.Copy(ctx, to, from, checksum) }); err != nil {
		return "", fmt.Errorf("download: %w", err)
	}
	j.Log.Printf("verified the checksum %s", checksum)
	return decompress(ctx, fetched, dir)
}

// isCompressedFile reports whether a source is the path of a regular file with the ending of a compression.
func isCompressedFile(source string) bool {
	if _, ending := compressed.CutEnding(source); ending == "" || !filepath.IsAbs(source) {
		return false
	}
	info, err := os.Stat(source)
	return err == nil && info.Mode().IsRegular()
}

// decompress returns the path of a file's plain content, which it puts into a directory if necessary.
func decompress(ctx context.Context, path, dir string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	head := make([]byte, compressed.HeadSize)
	if n, _ := f.ReadAt(head, 0); compressed.Ending(head[:n]) == "" {
		return path, nil
	}
	plain, stop, err := compressed.Open(ctx, f)
	if err != nil {
		return "", err
	}
	defer stop()
	image := filepath.Join(dir, "image")
	return image, save(image, func(to io.Writer) error {
		if _, err := io.Copy(to, plain); err != nil {
			return fmt.Errorf("decompress: %w", err)
		}
		return nil
	})
}

// save creates a file, and leaves a reserve of space on its file system.
func save(path string, fill func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(fill(io.NewOffsetWriter(spill.Sparing{File: f}, 0)), f.Close())
}
