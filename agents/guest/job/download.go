package job

import (
	"bufio"
	"cmp"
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
	"etcpve/agents/storage"
	"etcpve/agents/storage/cloudimage"
	"etcpve/agents/storage/image"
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

// removeDownload removes the task's temporary files. A failure does not undo the task's work, so it only warns.
func (j Job) removeDownload() {
	dir := j.Text(downloadKey)
	if dir == "" {
		return
	}
	if err := os.RemoveAll(dir); err != nil {
		j.Log.Warnf("could not remove the temporary directory %s: %s", dir, err)
	}
}

// localImage returns the volume or path from which an import is read. A cloud image or a URL is
// downloaded, it and the disk of an appliance are verified, and a compressed file is decompressed.
// The caller calls removeDownload, also after an error.
func (j Job) localImage(ctx context.Context, from, checksum string) (string, error) {
	if schema.IsImageName(from) {
		cloud, err := cloudimage.Find(j.Tree, from)
		if err == nil && checksum == "" {
			checksum, err = cloud.CurrentChecksum(ctx, j.Tree)
		}
		if err != nil {
			return "", err
		}
		from = cloud.URL
	}
	path := j.broughtFile(ctx, from)
	if err := j.verifyAppliance(ctx, path); err != nil {
		return "", err
	}
	if !guest.IsURL(from) && !isCompressedFile(from) && !image.IsGzipped(path) {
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
		return decompress(ctx, cmp.Or(path, from), dir)
	}
	j.Log.Printf("downloading %s", from)
	fetched := filepath.Join(dir, "download")
	if err := save(fetched, func(to io.Writer) error { return fetch.Client{Tree: j.Tree}.Copy(ctx, to, from, checksum) }); err != nil {
		return "", fmt.Errorf("download: %w", err)
	}
	j.Log.Printf("verified the checksum %s", checksum)
	return decompress(ctx, fetched, dir)
}

// broughtFile returns the path of a source that is a file of the node or a volume to import, and else "".
// It leaves errors to Catalog.Source.
func (j Job) broughtFile(ctx context.Context, from string) string {
	if guest.IsURL(from) || errors.Is(j.Catalog.CheckResponds(ctx, from), storage.ErrOffline) {
		return ""
	}
	if filepath.IsAbs(from) {
		return from
	}
	if at, err := j.Catalog.Locate(from); err != nil || at.Volume.Content != storage.Import {
		return ""
	}
	path, _ := j.Catalog.Path(from)
	return path
}

// verifyAppliance checks the disk of an appliance against its .mf file.
func (j Job) verifyAppliance(ctx context.Context, path string) error {
	if path == "" {
		return nil
	}
	list, err := image.Verify(ctx, path)
	if _, _, isPacked := image.SplitArchive(path); isPacked && list == "" && err == nil {
		j.Log.Printf("not verified: the appliance has no checksum for this disk")
	}
	if list != "" {
		j.Log.Printf("verified the checksum in '%s'", list)
	}
	return err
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
	f, err := image.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	buffered := bufio.NewReader(f)
	if head, _ := buffered.Peek(compressed.HeadSize); compressed.Ending(head) == "" {
		return path, nil
	}
	plain, stop, err := compressed.Open(ctx, buffered)
	if err != nil {
		return "", err
	}
	defer stop()
	target := filepath.Join(dir, "image")
	return target, save(target, func(to io.Writer) error {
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
