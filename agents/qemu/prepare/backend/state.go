package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
)

// headSize is how much of a volume tells whether it holds the state of a TPM, in
// bytes.
const headSize = 4 << 10

// manufacture gives a TPM whose volume is blank its keys and certificates. They are
// made beside the socket: swtpm_setup removes the file that it was given if it fails,
// and that would be the volume.
func manufacture(ctx context.Context, run Runner, t cmdline.TPM) (err error) {
	volume, err := os.OpenFile(t.State, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, volume.Close()) }()
	head := make([]byte, headSize)
	if _, err := io.ReadFull(volume, head); err != nil {
		return fmt.Errorf("%s: %w", t.State, err)
	}
	if !bytes.Equal(head, make([]byte, headSize)) {
		return nil
	}
	size, err := volume.Seek(0, io.SeekEnd) // a device has no size in its stat
	if err != nil {
		return err
	}
	made := t.Socket + ".new"
	defer os.Remove(made)
	if err := os.WriteFile(made, nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(made, size); err != nil {
		return err
	}
	argv := []string{"swtpm_setup", "--tpmstate", "file://" + made, "--createek", "--create-ek-cert", "--create-platform-cert",
		"--lock-nvram", "--config", "/etc/swtpm_setup.conf", "--runas", "0", "--not-overwrite"}
	if t.Version2 {
		argv = append(argv, "--tpm2", "--ecc")
	}
	if _, err := run.Run(ctx, host.Command{Argv: argv}); err != nil {
		return err
	}
	content, err := os.ReadFile(made)
	if err == nil && len(content) < headSize {
		err = errors.New("swtpm_setup: the TPM state that it created is truncated")
	}
	if err != nil {
		return err
	}
	return fill(volume, content)
}

// fill writes the head of a state last: a volume in which it is missing is blank,
// whatever a crash has left behind it.
func fill(volume *os.File, content []byte) error {
	if _, err := volume.WriteAt(content[headSize:], headSize); err != nil {
		return err
	}
	if err := volume.Sync(); err != nil {
		return err
	}
	if _, err := volume.WriteAt(content[:headSize], 0); err != nil {
		return err
	}
	return volume.Sync()
}
