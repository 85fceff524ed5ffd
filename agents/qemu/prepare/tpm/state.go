package tpm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/statedisk"
	"etcpve/cfs/format/lazyregexp"
)

// Sizes in bytes.
const (
	maxStateSize = 4 << 20
	headSize     = 4 << 10 // a volume that begins with so many zeros is blank
)

// magic begins a state.
const magic = "nilmptws"

// A header says where the parts of a state are. It is stored in little-endian.
type header struct {
	Magic      [len(magic)]byte
	Version, _ uint8
	Size       uint16
	Parts      [15]struct{ Offset, Length, Room uint32 }
}

// usedPart returns a state without what follows it on its volume. It returns all of anything that is no state.
func usedPart(state []byte) []byte {
	var h header
	if _, err := binary.Decode(state, binary.LittleEndian, &h); err != nil || string(h.Magic[:]) != magic || h.Version != 1 {
		return state
	}
	end := int(h.Size)
	for _, part := range h.Parts {
		end = max(end, int(part.Offset)+int(part.Room))
	}
	return state[:min(end, len(state))]
}

func isBlank(state []byte) bool {
	return len(bytes.Trim(state[:min(headSize, len(state))], "\x00")) == 0
}

// initialize gives a blank volume a new TPM, and returns the state that the volume has then.
// It refuses a volume with other content, which swtpm would overwrite.
func initialize(ctx context.Context, t cmdline.TPM, disk statedisk.Disk, old []byte) ([]byte, error) {
	if bytes.HasPrefix(old, []byte(magic)) {
		return old, nil
	}
	if !isBlank(old) {
		return nil, errors.New("the volume is neither blank nor a TPM state, and was left unchanged: " +
			"restore it from a backup, or give the VM a new TPM, which has none of the old one's keys")
	}
	if _, err := exec.LookPath("swtpm_setup"); err != nil {
		return old, nil // swtpm makes a TPM without certificates
	}
	state, err := manufacture(ctx, disk.Run, t)
	if err != nil {
		return nil, err
	}
	// The head is written last, so that a crash leaves a blank volume.
	headless := slices.Clone(state)
	clear(headless[:min(headSize, len(state))])
	if err := disk.Write(ctx, len(old), headless); err != nil {
		return nil, err
	}
	return state, disk.Write(ctx, max(len(old), len(state)), state)
}

// manufacture returns the state of a new TPM with its keys and certificates. It is not made on
// the volume, because swtpm_setup removes the file that it was given if it fails.
func manufacture(ctx context.Context, run statedisk.Runner, t cmdline.TPM) ([]byte, error) {
	made := t.Socket + ".new"
	defer os.Remove(made)
	if err := os.WriteFile(made, make([]byte, headSize), 0o600); err != nil {
		return nil, err
	}
	argv := []string{"swtpm_setup", "--tpmstate", "file://" + made, "--createek", "--create-ek-cert", "--create-platform-cert",
		"--lock-nvram", "--config", "/etc/swtpm_setup.conf", "--runas", "0", "--not-overwrite"}
	if t.Version2 {
		argv = append(argv, "--tpm2", "--ecc")
	}
	if _, err := run.Run(ctx, host.Command{Argv: argv}); err != nil {
		return nil, err
	}
	state, err := os.ReadFile(made)
	if err == nil && !bytes.HasPrefix(state, []byte(magic)) {
		err = errors.New("swtpm_setup has created no TPM state")
	}
	return state, err
}

// profileName finds the profile that libtpms writes into the TPM 2.0 states that it has created since its release 0.10.
var profileName = lazyregexp.New(`\{"Name":"([\w:.-]+)","StateFormatLevel":\d+`)

// checkProfile refuses a state with a profile that this node's libtpms cannot load. It lets swtpm try a copy.
func checkProfile(ctx context.Context, run statedisk.Runner, t cmdline.TPM, state []byte) error {
	state = usedPart(state)
	match := profileName.FindSubmatch(state)
	if match == nil || !bytes.HasPrefix(state, []byte(magic)) {
		return nil
	}
	trial := t.Socket + ".trial"
	defer os.Remove(trial)
	if err := os.WriteFile(trial, state, 0o600); err != nil {
		return err
	}
	argv := []string{"swtpm", "chardev", "--tpm2", "--chardev", os.DevNull, "--flags", "not-need-init", "--tpmstate", "backend-uri=file://" + trial}
	_, err := run.Run(ctx, host.Command{Argv: argv, Confine: &confine.Files{Write: []string{trial}}})
	if exit, hasRefused := errors.AsType[*host.ExitError](err); hasRefused {
		return fmt.Errorf("the TPM state has the profile '%s', which this node's libtpms cannot load, and was left unchanged: %s (%s)",
			match[1], cmdline.NewerTPMRemedy, oneLine(exit.Stderr))
	}
	return err
}
