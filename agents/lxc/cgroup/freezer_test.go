package cgroup

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
)

// TestABusyContainerFreezes has the kernel freeze shells that start programs all the time, by each
// version that this machine has.
func TestABusyContainerFreezes(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("control groups need root")
	}
	vmid := uint32(900_000_000 + os.Getpid())
	for version := Here.Versions()["freezer"]; version <= 2 && (version == 1 || isThere(Here.unified())); version++ {
		v := Versions{"freezer": version}
		dir := Here.dir(v, "freezer", vmid)
		busy := exec.Command("sh", "-c", `echo $$ >"$0"/cgroup.procs; echo; for i in 1 2; do while :; do /bin/true; done & done; wait`, dir)
		out, err := busy.StdoutPipe()
		if err := errors.Join(err, os.MkdirAll(dir, 0o755), busy.Start()); err != nil {
			t.Fatal(err)
		}
		_, err = out.Read(make([]byte, 1))
		for round := 0; round < 200 && err == nil; round++ {
			if err = Here.Freeze(t.Context(), v, vmid); err == nil && !Here.Frozen(v, vmid) {
				err = errors.New("it is not frozen")
			}
			if err = errors.Join(err, Here.Thaw(v, vmid)); err == nil && Here.Frozen(v, vmid) {
				err = errors.New("it is still frozen")
			}
		}
		if err := errors.Join(err, Here.Remove(vmid)); err != nil {
			t.Errorf("version %d: %v", version, err)
		}
		_ = busy.Wait() // it was killed with its group
	}
}

// TestAFreezeThatNeverEndsIsTakenBack: a process waits for a server that is gone.
func TestAFreezeThatNeverEndsIsTakenBack(t *testing.T) {
	n, v := Node(t.TempDir()), Versions{"freezer": 2}
	dir := n.dir(v, "freezer", 100)
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "cgroup.freeze"), nil, 0o644),
		os.WriteFile(filepath.Join(dir, "cgroup.events"), []byte("populated 1\nfrozen 0\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		if err := n.Freeze(t.Context(), v, 100); err == nil || n.Read(v, 100, "freezer", "cgroup.freeze") != "0" {
			t.Errorf("%v, frozen: %t", err, n.Frozen(v, 100))
		}
	})
}
