package firmware

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"etcpve/agents/qemu/prepare/firmware/mscert"
	"etcpve/agents/qemu/prepare/firmware/varstore"
	"etcpve/agents/qemu/prepare/statedisk"
	"etcpve/cfs/layout/statefile"
)

// A Disk is the volume with a guest's variable store.
type Disk struct {
	statedisk.Disk
	Original string // the start of the name of the file that keeps a store that is converted
}

// A Template is what a variable store begins as.
type Template struct {
	Path   string // "" if the node has none
	MSCert string // which of Microsoft's certificates it shall have, as "ms-cert" says; "" for those it has

	SecureBoot bool // the guest's file asks for it
	Resumes    bool // a saved state has the variables, and a QEMU on another node may have the disk open
}

// Fill copies the template into an EFI variable store that is missing or holds only zeros, as a newly
// allocated volume does. It converts a store in the 2 MB layout if the template has the 4 MB layout, and
// leaves all other stores unchanged. The warning says what was converted, or what the store lacks.
func (t Template) Fill(ctx context.Context, d Disk) (warning string, err error) {
	if t.Path == "" {
		return "", nil
	}
	template, err := os.Stat(t.Path)
	if err != nil {
		return "", err
	}
	now, err := d.Read(ctx, max(template.Size(), large))
	if err != nil {
		return "", err
	}
	switch size := varstore.SizeOf(now); {
	case blank(now[:min(int64(len(now)), template.Size())]):
		content, warning, err := t.content()
		if err != nil {
			return "", err
		}
		return warning, d.Write(ctx, len(now), content)
	case t.Resumes:
	case size == small && template.Size() == large:
		return t.convert(ctx, d, now)
	case size == large && template.Size() == small:
		return "", errors.New("the EFI disk has the 4 MB layout, which the 2 MB firmware would erase: add efitype=4m")
	}
	return t.checkSecureBoot(now), nil
}

// Inspect returns the warning of Fill for a store that may be in use, and writes nothing. A store
// that cannot be read at this moment has no warning: QEMU reports a volume that it cannot open.
func (t Template) Inspect(ctx context.Context, d Disk) (warning string, err error) {
	if t.Path == "" {
		return "", nil
	}
	d.InUse = true
	if now, err := d.Read(ctx, large); err == nil && !blank(now) {
		warning = t.checkSecureBoot(now)
	}
	return warning, ctx.Err()
}

// convert gives a store of the 2 MB layout that of the template, after it has saved a copy.
func (t Template) convert(ctx context.Context, d Disk, old []byte) (warning string, err error) {
	template, err := os.ReadFile(t.Path)
	if err != nil {
		return "", err
	}
	stages, err := varstore.Enlarge(old, template)
	if err != nil {
		return "", fmt.Errorf("cannot convert the EFI disk to efitype=4m: %w", err)
	}
	sum := sha256.Sum256(old[:small])
	original := fmt.Sprintf("%s-%x.fd", d.Original, sum[:4])
	if err = os.MkdirAll(filepath.Dir(original), 0o700); err == nil {
		err = statefile.Write(original, old[:small], 0o600)
	}
	now := old
	for _, stage := range stages {
		if err == nil {
			now, err = stage, d.Write(ctx, len(now), stage)
		}
	}
	if err != nil {
		return "", fmt.Errorf("cannot convert the EFI disk to efitype=4m: %w", err)
	}
	warning = "the EFI disk was converted to efitype=4m with all its variables; the original is kept in " + original + " on this node"
	if off := t.checkSecureBoot(now); off != "" {
		warning += "; " + off
	}
	return warning, nil
}

// checkSecureBoot says how the variables fall short of the Secure Boot that the guest's file asks for.
func (t Template) checkSecureBoot(image []byte) (warning string) {
	if !t.SecureBoot {
		return ""
	}
	s, err := varstore.Open(image)
	if err != nil {
		return "Secure Boot may be off: " + err.Error()
	}
	key, _ := s.Get(varstore.Global, "PK") // Open has read all variables
	enabled, _ := s.Get(varstore.SecureBootSetting, "SecureBootEnable")
	switch {
	case len(key) == 0:
		return "Secure Boot is off, because the EFI disk has no keys: pre-enrolled-keys applies only to a new disk"
	case bytes.Equal(enabled, []byte{0}):
		return "Secure Boot is switched off in the firmware's setup menu"
	case t.MSCert != "" && mscert.IsOutdated(s):
		return "the EFI disk lacks some of Microsoft's certificates of 2023, which new boot loaders need: " +
			"suspend BitLocker if the guest uses it, stop the VM, and run 'qm enroll-efi-keys' for it"
	}
	return ""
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
	case errors.Is(err, mscert.ErrNoKeys) && !t.SecureBoot: // the command line has said why
		return content, "", nil
	case errors.Is(err, mscert.ErrNoKeys):
		return content, "Secure Boot is off, because the firmware's template has no keys", nil
	case err != nil:
		return nil, "", fmt.Errorf("%s: %w", t.Path, err)
	case !mscert.Includes(done.Mark, t.MSCert):
		warning = "the new EFI disk lacks some of Microsoft's certificates of 2023, which new boot loaders need: " +
			mscert.Advice + ", stop the VM, and run 'qm enroll-efi-keys' for it"
	}
	copy(content, s.Image())
	return content, warning, nil
}

func blank(content []byte) bool { return len(bytes.Trim(content, "\x00")) == 0 }
