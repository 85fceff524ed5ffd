package job

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/proxy"
	"etcpve/agents/kit/spill"
)

// downloadKey is where a task notes its temporary directory, which Discard removes after a crash.
const downloadKey = "download"

func (j Job) removeDownload() error {
	if dir := j.Text(downloadKey); dir != "" {
		return os.RemoveAll(dir)
	}
	return nil
}

// download fetches a disk image, verifies its checksum, and then decompresses it if necessary. It
// returns the path of the image. The caller calls removeDownload, also after an error.
func (j Job) download(ctx context.Context, url, checksum string) (string, error) {
	dir := filepath.Join(spill.Dir, "etcpve-import-"+rand.Text())
	if err := j.Keep(downloadKey, dir); err != nil {
		return "", err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	fetched, image := filepath.Join(dir, "download"), filepath.Join(dir, "image")
	if err := j.fetch(ctx, url, checksum, fetched); err != nil {
		return "", fmt.Errorf("download: %w", err)
	}
	f, err := os.Open(fetched)
	if err != nil {
		return "", err
	}
	defer f.Close()
	head := make([]byte, compressed.HeadSize)
	if n, _ := f.ReadAt(head, 0); compressed.Ending(head[:n]) == "" {
		return fetched, nil
	}
	plain, stop, err := compressed.Open(ctx, f)
	if err != nil {
		return "", err
	}
	defer stop()
	return image, saveTo(image, plain)
}

// fetch saves what is at a URL, and verifies its checksum, ALGORITHM:HEX.
func (j Job) fetch(ctx context.Context, url, checksum, path string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	transport := proxy.Transport(j.Tree)
	transport.DisableCompression = true
	defer transport.CloseIdleConnections()
	j.Log.Printf("downloading %s", url)
	response, err := (&http.Client{Transport: transport}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the download server answered '%s'", response.Status)
	}
	algorithm, want, _ := strings.Cut(strings.ToLower(checksum), ":")
	sum := sha256.New()
	if algorithm == "sha512" {
		sum = sha512.New()
	}
	if err := saveTo(path, io.TeeReader(response.Body, sum)); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != want {
		return fmt.Errorf("checksum mismatch: got %s:%s", algorithm, got)
	}
	return nil
}

func saveTo(path string, from io.Reader) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(spill.Sparing{File: f}, 0), from)
	return errors.Join(err, f.Close())
}
