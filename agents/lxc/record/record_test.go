package record

import (
	"errors"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/lxc/hold"
)

func TestAContainerThatRunsWithoutARecordIsNotTakenForStopped(t *testing.T) {
	d := Dir(t.TempDir())
	holder := exec.Command("sh", "-c", "read line", d.File(100, hold.Log))
	input, _ := holder.StdinPipe()
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	pid := holder.Process.Pid
	if err := os.WriteFile(d.File(100, hold.Holder), []byte(strconv.Itoa(pid)), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, damage := range []string{"missing", "empty"} {
		r, ok, err := d.Load(100)
		if vmids, _ := d.VMIDs(); ok || !errors.Is(err, guestkit.ErrUnrecorded) || r.Holder.PID != pid || len(vmids) != 1 {
			t.Errorf("%s record: got %+v, %t, %v and the VMIDs %v, want process %d and ErrUnrecorded", damage, r, ok, err, vmids, pid)
		}
		if err := os.WriteFile(d.File(100, ext), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	input.Close()
	_ = holder.Wait() // read fails at the end of its input
	if _, ok, err := d.Load(100); ok || err != nil {
		t.Errorf("after its end: got %t, %v, want no record and no error", ok, err)
	}
}
