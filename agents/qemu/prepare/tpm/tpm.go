// Package tpm runs swtpm, the emulator of a VM's TPM, on a state in any kind of volume.
//
// swtpm maps a raw file or device by itself. For any other volume, such as a qcow2 image, it works
// on a copy in the run directory, and a relay between it and QEMU writes each change to the volume
// before the guest gets the answer. So a crash loses nothing that the guest knows to be stored,
// nothing is mounted, and the image is closed between two writes.
package tpm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/backend"
	"etcpve/agents/qemu/prepare/statedisk"
)

// The files of a TPM are named after the socket to which QEMU connects, with these endings.
const (
	logExt      = ".log"
	emulatorExt = ".emulator" // swtpm's socket, behind the relay
	copyExt     = ".state"    // the copy on which swtpm works
	settingsExt = ".settings" // of the relay
	lockExt     = ".lock"     // held by whoever changes the image
	errorExt    = ".error"    // why the relay cannot write
)

// Start starts the TPM of a VM. A blank state first gets its keys and certificates. A TPM that
// arrives gets its state with the VM's memory, and another node may still write to its volume.
func Start(ctx context.Context, run statedisk.Runner, t cmdline.TPM, arrives bool) error {
	if err := errors.Join(Stop(ctx, t.Socket), os.WriteFile(t.Socket+logExt, nil, 0o600)); err != nil {
		return err
	}
	disk := statedisk.Disk{Volume: t.State, Run: run, Scratch: filepath.Dir(t.Socket), InUse: arrives}
	state, err := disk.Read(ctx, maxStateSize)
	if err != nil {
		return err
	}
	if !arrives {
		if state, err = initialize(ctx, t, disk, state); err != nil {
			return err
		}
	}
	if err := checkProfile(ctx, run, t, state); err != nil {
		return err
	}
	if disk.IsPlain() {
		return startEmulator(ctx, run, t, t.State.Path, t.Socket)
	}
	if err := os.WriteFile(t.Socket+copyExt, usedPart(state), 0o600); err != nil {
		return err
	}
	if err := startEmulator(ctx, run, t, t.Socket+copyExt, t.Socket+emulatorExt); err != nil {
		return err
	}
	return startRelay(ctx, t.Socket, relaySettings{Volume: t.State, Arrives: arrives})
}

func startEmulator(ctx context.Context, run statedisk.Runner, t cmdline.TPM, stateFile, socket string) error {
	pidFile, log := socket+".pid", t.Socket+logExt
	argv := []string{
		"swtpm", "socket", "--tpmstate", "backend-uri=file://" + stateFile + ",mode=0600",
		"--ctrl", "type=unixio,path=" + socket + ",mode=0600", "--pid", "file=" + pidFile,
		"--terminate", "--daemon", "--log", "file=" + log + ",level=1",
	}
	if t.Version2 {
		argv = append(argv, "--tpm2")
	}
	if err := confine.Create(pidFile, 0o600); err != nil {
		return err
	}
	files := confine.Files{Write: []string{stateFile, pidFile, log}, Listen: []string{filepath.Dir(socket)}}
	if _, err := run.Run(ctx, host.Command{Argv: argv, Confine: &files}); err != nil {
		return err
	}
	return backend.AwaitSocket(ctx, socket)
}

// startRelay runs this program once more, with RelayFlag.
func startRelay(ctx context.Context, socket string, settings relaySettings) error {
	self, e1 := os.Executable()
	text, e2 := json.Marshal(settings)
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(socket+settingsExt, text, 0o600), confine.Create(socket+lockExt, 0o600)); err != nil {
		return err
	}
	return backend.Start(ctx, []string{self, RelayFlag, socket}, socket, socket+logExt)
}

// Stop ends the processes of a TPM, if it has any, and removes its files other than the log.
func Stop(ctx context.Context, socket string) error {
	if err := errors.Join(backend.Stop(ctx, socket), backend.Stop(ctx, socket+emulatorExt)); err != nil {
		return err
	}
	for _, ext := range []string{copyExt, settingsExt, lockExt, errorExt} {
		if err := os.Remove(socket + ext); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Hold calls change while nobody else on this node writes to the TPM's image. The guest's commands wait meanwhile.
func Hold(ctx context.Context, socket string, change func() error) error {
	if _, err := os.Stat(socket + lockExt); errors.Is(err, os.ErrNotExist) {
		return change() // the TPM has no relay
	}
	release, err := host.Flock(ctx, socket+lockExt)
	if err != nil {
		return err
	}
	defer release()
	return change()
}

// WriteError returns why a running TPM keeps its guest waiting, or nil.
func WriteError(socket string) error {
	cause, err := os.ReadFile(socket + errorExt)
	if err != nil {
		return nil
	}
	return fmt.Errorf("the TPM does not answer until its state can be written: %s", cause)
}

// CauseOf returns what the TPM has logged, if QEMU's complaint is that the TPM did not start. Otherwise it returns nil.
func CauseOf(complaint, socket string) error {
	log, err := os.ReadFile(socket + logExt)
	if err != nil || len(log) == 0 || !strings.Contains(complaint, "CMD_INIT") {
		return nil
	}
	return fmt.Errorf("the TPM does not start: %s", oneLine(string(log)))
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
