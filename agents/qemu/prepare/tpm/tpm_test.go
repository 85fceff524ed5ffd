package tpm

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
)

func TestTPMKeepsItsStateAndALeftoverIsReplaced(t *testing.T) {
	if _, err := exec.LookPath("swtpm"); err != nil {
		t.Skip(err)
	}
	dir, err := os.MkdirTemp("", "tpm") // a short path, because it is part of a socket address
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	state := filepath.Join(dir, "state.raw")
	if err := os.WriteFile(state, make([]byte, 4<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	tpm := cmdline.TPM{State: cmdline.Volume{Path: state, Format: "raw"}, Socket: filepath.Join(dir, "100.swtpm"), Version2: true}
	var pids []string
	for range 2 { // nobody connects to the first, as when an agent is killed
		if err := Start(t.Context(), host.System{}, tpm, false); err != nil {
			t.Fatal(err)
		}
		pid, err := os.ReadFile(tpm.Socket + ".pid")
		if err != nil {
			t.Fatal(err)
		}
		pids = append(pids, string(pid))
		conn, err := net.Dial("unix", tpm.Socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if pids[0] == pids[1] {
		t.Error("the first emulator was not replaced")
	}
	if err := Stop(t.Context(), tpm.Socket); err != nil {
		t.Fatal(err)
	}
	if _, err := net.Dial("unix", tpm.Socket); err == nil {
		t.Error("the emulator still listens")
	}
	content, err := os.ReadFile(state)
	if err != nil || len(strings.Trim(string(content), "\x00")) == 0 {
		t.Errorf("the state is empty: %v", err)
	}
}

// broken is a node on which one program fails as swtpm_setup does: it removes the
// file that it was given.
type broken struct{ program string }

func (b broken) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if c.Argv[0] == b.program {
		_ = os.Remove(strings.TrimPrefix(c.Argv[2], "file://"))
		return nil, errors.New("cannot open /etc/swtpm_setup.conf")
	}
	return host.System{}.Run(ctx, c)
}

func TestAFirstStartThatFailsKeepsTheVolumeOfTheTPM(t *testing.T) {
	for _, program := range []string{"swtpm", "swtpm_setup"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	dir, err := os.MkdirTemp("", "tpm")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	tpm := cmdline.TPM{State: cmdline.Volume{Path: filepath.Join(dir, "state.raw"), Format: "raw"}, Socket: filepath.Join(dir, "100.swtpm"), Version2: true}
	if err := os.WriteFile(tpm.State.Path, make([]byte, 4<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 { // each try says why
		if err := Start(t.Context(), broken{"swtpm_setup"}, tpm, false); err == nil || !strings.Contains(err.Error(), "swtpm_setup.conf") {
			t.Errorf("%v, want the first cause", err)
		}
	}
	if info, err := os.Stat(tpm.State.Path); err != nil || info.Size() != 4<<20 {
		t.Fatalf("the volume: %v", err)
	}
	if err := Start(t.Context(), host.System{}, tpm, false); err != nil {
		t.Error(err)
	}
	if err := Stop(t.Context(), tpm.Socket); err != nil {
		t.Error(err)
	}
	if left, _ := filepath.Glob(tpm.Socket + "*"); !slices.Equal(left, []string{tpm.Socket + logExt}) {
		t.Errorf("left behind: %q", left)
	}
}

// default-v1.raw was made by swtpm and libtpms 0.10.2 with "--profile name=default-v1".
func TestAStateThatCannotBeLoadedIsLeftUnchanged(t *testing.T) {
	capabilities, err := exec.Command("swtpm", "socket", "--tpm2", "--print-capabilities").Output()
	if err != nil {
		t.Skip(err)
	}
	newer, err := os.ReadFile("testdata/default-v1.raw")
	if err != nil {
		t.Fatal(err)
	}
	states := map[string][]byte{"neither blank nor a TPM state": bytes.Repeat([]byte("damaged "), 1024)}
	if !bytes.Contains(capabilities, []byte("cmdarg-profile")) {
		states["the profile 'default-v1', which this node's libtpms cannot load, and was left unchanged: install libtpms0 0.10"] = newer
	}
	for want, state := range states {
		for _, format := range []string{"raw", "qcow2"} {
			dir := t.TempDir()
			source, volume := filepath.Join(dir, "source"), filepath.Join(dir, "volume")
			if err := os.WriteFile(source, state, 0o600); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.Command("qemu-img", "convert", "-f", "raw", "-O", format, source, volume).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			before, _ := os.ReadFile(volume)
			err := Start(t.Context(), host.System{}, cmdline.TPM{State: cmdline.Volume{Path: volume, Format: format}, Socket: filepath.Join(dir, "s"), Version2: true}, false)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: Start returned %v, want an error with %q", format, err, want)
			}
			if after, err := os.ReadFile(volume); err != nil || !bytes.Equal(before, after) {
				t.Errorf("%s: the volume has changed (%v)", format, err)
			}
		}
	}
}
