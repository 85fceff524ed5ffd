// Package fetch reads published files from a URL or a local path, and verifies their checksums.
package fetch

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/kit/proxy"
	"etcpve/cfs/layout/pvefs"
)

// Limits of an index, a key or a list of checksums.
const (
	maxList     = 64 << 20 // bytes
	listTimeout = 2 * time.Minute
)

const maxRedirects = 10

// A Client fetches through the proxy of a cluster.
type Client struct {
	Tree pvefs.Tree // the cluster file system
	// OnlyHTTPS refuses a URL or a redirect without TLS. It is for files that nothing else verifies.
	OnlyHTTPS bool
}

// A statusError is an answer other than 200. It matches fs.ErrNotExist for every 4xx, because object
// stores answer 403 for a missing file.
type statusError struct {
	code   int
	status string
}

func (e statusError) Error() string { return "the download server answered '" + e.status + "'" }

func (e statusError) Is(target error) bool { return target == fs.ErrNotExist && e.code/100 == 4 }

func (c Client) checkRequest(r *http.Request, earlier []*http.Request) error {
	switch {
	case c.OnlyHTTPS && r.URL.Scheme != "https":
		return fmt.Errorf("%s is not an https URL, so its content cannot be trusted", r.URL.Redacted())
	case len(earlier) >= maxRedirects:
		return errors.New("too many redirects")
	}
	return nil
}

func (c Client) open(ctx context.Context, location string) (io.ReadCloser, error) {
	if filepath.IsAbs(location) {
		return os.Open(location)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err == nil {
		err = c.checkRequest(request, nil)
	}
	if err != nil {
		return nil, err
	}
	transport := proxy.Transport(c.Tree)
	transport.DisableCompression = true // a checksum is that of the file as it is published
	response, err := (&http.Client{Transport: transport, CheckRedirect: c.checkRequest}).Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, fmt.Errorf("%s: %w", request.URL.Redacted(), statusError{response.StatusCode, response.Status})
	}
	return response.Body, nil
}

// Read returns a small file, such as an index, a key or a list of checksums.
func (c Client) Read(ctx context.Context, location string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	from, err := c.open(ctx, location)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	return ReadList(from)
}

// ReadList reads to the end, but refuses more than an index may have.
func ReadList(from io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, maxList+1))
	if err == nil && len(text) > maxList {
		err = fmt.Errorf("the list is larger than %d MiB", maxList>>20)
	}
	return text, err
}

var hashes = map[string]func() hash.Hash{"md5": md5.New, "sha256": sha256.New, "sha512": sha512.New}

// Copy writes a file to a writer, and verifies its checksum, ALGORITHM:HEX. After an error, the
// caller must discard what was written.
func (c Client) Copy(ctx context.Context, to io.Writer, location, checksum string) error {
	algorithm, want, _ := strings.Cut(strings.ToLower(checksum), ":")
	if hashes[algorithm] == nil {
		return errors.New("there is no checksum for the file, so it cannot be verified")
	}
	from, err := c.open(ctx, location)
	if err != nil {
		return err
	}
	defer from.Close()
	sum := hashes[algorithm]()
	if _, err := io.Copy(io.MultiWriter(to, sum), from); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != want {
		return fmt.Errorf("checksum mismatch: got %s:%s, expected %s; the file is damaged, or was replaced by a newer one", algorithm, got, want)
	}
	return nil
}
