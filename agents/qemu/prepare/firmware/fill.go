package firmware

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/blockdev"
	"etcpve/agents/qemu/prepare/firmware/mscert"
	"etcpve/agents/qemu/prepare/firmware/varstore"
)

// A Runner runs a command of the machine.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// A Template is what a variable store begins as.
type Template struct {
	Path   string
	MSCert string // which of Microsoft's certificates it shall have, as "ms-cert" says; "" for those it has
}

// Fill makes a variable store from its template where it holds nothing but
// zeros, as a volume that was just allocated does, or is a file that is not
// there. One that the firmware has written to is left alone. Dir is for what
// has to be looked at in another form. The warning says what the store lacks.
func (t Template) Fill(ctx context.Context, run Runner, store blockdev.Volume, dir string) (warning string, err error) {
	if store.Format == "raw" && store.Protocol == nil {
		return t.fillRaw(store)
	}
	work, err := os.MkdirTemp(dir, "variables-") // other VMs start at the same time
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)
	image, seen := store.Filename(), filepath.Join(work, "seen")
	files := store.Files().With(confine.Files{Write: []string{work}})
	if _, err := run.Run(ctx, host.Command{Argv: []string{"qemu-img", "convert", "-q", "-f", store.Format, "-O", "raw", image, seen}, Confine: files}); err != nil {
		return "", err
	}
	now, err := os.ReadFile(seen)
	if err != nil || !blank(now) {
		return "", err
	}
	content, warning, err := t.content()
	switch {
	case err != nil:
		return "", err
	case len(now) < len(content):
		return "", fmt.Errorf("a volume of %d bytes is too small for %s, which needs %d bytes", len(now), t.Path, len(content))
	}
	if err := os.WriteFile(seen, content, 0o600); err != nil {
		return "", err
	}
	_, err = run.Run(ctx, host.Command{Argv: []string{"qemu-img", "convert", "-q", "-n", "-f", "raw", "-O", store.Format, seen, image}, Confine: files})
	return warning, err
}

// content is the template with the certificates that are wanted.
func (t Template) content() (content []byte, warning string, err error) {
	content, err = os.ReadFile(t.Path)
	if err != nil || t.MSCert == "" {
		return content, "", err
	}
	s, err := varstore.Open(content)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", t.Path, err)
	}
	done, err := mscert.Enroll(s, mscert.Places())
	switch {
	case errors.Is(err, mscert.ErrNoKeys):
		return content, "the firmware has no Secure Boot keys for this guest, so ms-cert has no effect", nil
	case err != nil:
		return nil, "", fmt.Errorf("%s: %w", t.Path, err)
	case !mscert.Includes(done.Mark, t.MSCert):
		warning = fmt.Sprintf("the new EFI disk only has the certificates of ms-cert=%s: %s", done.Mark, done.Advice())
	}
	copy(content, s.Image())
	return content, warning, nil
}

func (t Template) fillRaw(store blockdev.Volume) (warning string, err error) {
	template, err := os.Stat(t.Path)
	if err != nil {
		return "", err
	}
	f, err := os.OpenFile(store.Path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) && !store.Device {
		content, warning, err := t.content()
		if err != nil {
			return "", err
		}
		return warning, writeNew(store.Path, content)
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	now := make([]byte, template.Size())
	n, err := io.ReadFull(f, now)
	switch {
	case err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		return "", err
	case !blank(now[:n]):
		return "", nil
	case n < len(now) && store.Device:
		return "", fmt.Errorf("%s has %d bytes, but the UEFI variables need %d", store.Path, n, len(now))
	}
	content, warning, err := t.content()
	if err != nil {
		return "", err
	}
	if _, err := f.WriteAt(content, 0); err != nil {
		return "", err
	}
	return warning, errors.Join(f.Sync(), f.Close())
}

// writeNew leaves either the whole file or none.
func writeNew(path string, content []byte) error {
	tmp := path + ".new"
	if err := os.WriteFile(tmp, content, 0o600); err != nil {
		return err
	}
	return os.Rename(tmp, path)
}

func blank(content []byte) bool { return len(bytes.Trim(content, "\x00")) == 0 }
