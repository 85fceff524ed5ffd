package appliances

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/md5"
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
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/proxy"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/statefile"
)

// indexNames are the names that the index of a source may have. Proxmox's server has the second
// too, for old releases. The signature of an index has its name and .asc.
var indexNames = []string{"aplinfo-pve-9.dat", "aplinfo.dat"}

// largest is how large an index may be.
const largest = 64 << 20 // bytes

// open reads a file of a source.
func (s Store) open(ctx context.Context, at string) (io.ReadCloser, error) {
	if filepath.IsAbs(at) {
		return os.Open(at)
	}
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return nil, err
	}
	answer, err := proxy.Client(s.Tree).Do(q)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		answer.Body.Close()
		if answer.StatusCode/100 == 4 { // object stores answer 403 for a missing file
			return nil, fmt.Errorf("%s: %s: %w", at, answer.Status, fs.ErrNotExist)
		}
		return nil, fmt.Errorf("%s: %s", at, answer.Status)
	}
	return answer.Body, nil
}

func (s Store) whole(ctx context.Context, at string) ([]byte, error) {
	from, err := s.open(ctx, at)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	return limited(from)
}

func limited(from io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, largest+1))
	if err == nil && len(text) > largest {
		err = errors.New("the list of container templates from the server is too large")
	}
	return text, err
}

// Update reads the indexes of all sources anew. One that cannot be read, or that nobody
// known has signed, stays as it was.
func (s Store) Update(ctx context.Context, say func(format string, args ...any)) error {
	sources, err := s.Sources()
	if err == nil && len(sources) == 0 {
		err = errors.New(s.Advice())
	}
	if err != nil {
		return err
	}
	for _, one := range sources {
		if e := s.update(ctx, one); e != nil {
			err = errors.Join(err, fmt.Errorf("update %s: %w", one.At, e))
			continue
		}
		say("%s is up to date", one.At)
	}
	return err
}

// readIndex returns the name and the text of a source's index.
func (s Store) readIndex(ctx context.Context, one Source) (name string, text []byte, err error) {
	names := indexNames
	if one.Index != "" {
		names = []string{one.Index}
	}
	for _, name = range names {
		if text, err = s.whole(ctx, one.At+"/"+name+".gz"); err != nil {
			text, err = s.whole(ctx, one.At+"/"+name)
		} else if plain, gzipErr := gzip.NewReader(bytes.NewReader(text)); gzipErr != nil {
			err = fmt.Errorf("%s.gz: %w", name, gzipErr)
		} else {
			text, err = limited(plain)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return name, text, err
}

func (s Store) update(ctx context.Context, one Source) error {
	index, text, err := s.readIndex(ctx, one)
	if err != nil {
		return err
	}
	if one.Keyring != "" {
		signature, err := s.whole(ctx, one.At+"/"+index+".asc")
		if err != nil {
			return fmt.Errorf("the template index has no valid signature: %w", err)
		}
		if err := signed(ctx, text, signature, one.Keyring); err != nil {
			return err
		}
	}
	if _, err := Parse(string(text), one.At); err != nil {
		return err
	}
	to := s.kept(one)
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return statefile.Write(to, text, 0o644)
}

// signed refuses a text that no key of a file has signed. gpgv reads what "gpg --export"
// writes.
func signed(ctx context.Context, text, signature []byte, keyring string) error {
	dir, err := os.MkdirTemp("", "aplinfo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "index")
	if err := errors.Join(os.WriteFile(file, text, 0o600), os.WriteFile(file+".asc", signature, 0o600)); err != nil {
		return err
	}
	_, err = host.System{}.Run(ctx, host.Command{Argv: []string{"gpgv", "--quiet", "--keyring", keyring, file + ".asc", file}})
	if err != nil {
		return fmt.Errorf("no key in %s has signed the index: %w", keyring, err)
	}
	return nil
}

// Download puts a template on a storage, if it adds up to what its index says.
func (s Store) Download(ctx context.Context, c storage.Catalog, id, name string, say func(format string, args ...any)) error {
	all, err := s.List()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(a Appliance) bool { return a.Name() == name })
	if len(all) == 0 {
		return fmt.Errorf("no such template: %s: %s", name, s.Advice())
	}
	if i < 0 {
		return fmt.Errorf("no such template: %s", name)
	}
	dir, err := templates(ctx, c, id)
	if err != nil {
		return err
	}
	file := filepath.Join(dir, name)
	if all[i].check(file) == nil {
		say("%s is already on the storage", name)
		return nil
	}
	say("downloading %s", all[i].address())
	part := filepath.Join(dir, ".download-"+name)
	err = s.fetch(ctx, all[i], part)
	if err == nil {
		err = os.Rename(part, file)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(part))
	}
	return nil
}

func (a Appliance) address() string {
	if strings.Contains(a.Location, "://") {
		return a.Location
	}
	at := a.Location
	if at == "" {
		at = a.Name()
	}
	return a.Source + "/" + at
}

func (s Store) fetch(ctx context.Context, a Appliance, to string) error {
	from, err := s.open(ctx, a.address())
	if err != nil {
		return err
	}
	defer from.Close()
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return a.check(to)
}

// check refuses a file that does not add up to what the index says.
func (a Appliance) check(file string) error {
	var sum hash.Hash
	want := ""
	switch {
	case a.SHA512 != "":
		sum, want = sha512.New(), a.SHA512
	case a.MD5 != "":
		sum, want = md5.New(), a.MD5
	default:
		return fmt.Errorf("%s: the list of templates has no checksum for this template, so it cannot be verified", a.Name())
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(sum, f); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); !strings.EqualFold(got, want) {
		return fmt.Errorf("%s is damaged: its checksum is %s, but the index lists %s", a.Name(), got, want)
	}
	return nil
}
