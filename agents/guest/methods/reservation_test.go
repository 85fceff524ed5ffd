package methods

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/kit/task"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

func TestTheAnswerWaitsForTheFileOfTheNewGuest(t *testing.T) {
	const upid = "UPID:n1:0000002A:00000007:69573A25:qmcreate:100:root@pam:"
	taskFile := filepath.Join(task.Dir("n1"), upid)
	for name, c := range map[string]struct {
		path, text string
		want       time.Duration
	}{
		"the VMID is reserved": {"nodes/n1/qemu-server/100.conf", "lock: create\n", time.Second},
		"the task has failed":  {taskFile, "type: qmcreate\nstatus: no space\n", time.Second},
		"another guest is new": {"nodes/n1/qemu-server/101.conf", "lock: create\n", reservationTimeout},
	} {
		tree := pvefs.At(t.TempDir())
		synctest.Test(t, func(t *testing.T) {
			put := func(path, text string) {
				path = tree.Path(path)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Error(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Error(err)
				}
				guestlist.Write(t, tree)
			}
			put(taskFile, "type: qmcreate\n")
			time.AfterFunc(time.Second-reservationPoll/2, func() { put(c.path, c.text) })
			began := time.Now()
			AwaitReservation(t.Context(), tree, "n1", upid, 100)
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: answered after %s of simulated time, want %s", name, got, c.want)
			}
		})
	}
}
