package migrate

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"etcpve/agents/guest/move"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/qemu/live/livecopy"
	"etcpve/cfs/layout/pvefs"
)

// A node that was converted in place still has Proxmox's QEMU.
func TestThePrivateSectionDoesNotReachQEMU(t *testing.T) {
	const (
		header  = "QEVM\x00\x00\x00\x03"
		private = "\x01\x00\x00\x00\x04\x09pbs-state\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01x\x7e\x00\x00\x00\x04"
		pages   = "\x02\x00\x00\x00\x02"
	)
	j := placeOf(pvefs.At(t.TempDir()), "n1", t.TempDir()).Job(100, nil, &task.Log{})
	qemu, err := net.Listen("unix", machine(j).Socket(livecopy.Memory))
	if err != nil {
		t.Fatal(err)
	}
	here, there := net.Pipe()
	ended := make(chan error, 2)
	go func() { ended <- arrivals{}.Join(t.Context(), j, tunnel.Over(here, "n2"), move.AskChannel) }()
	go func() {
		defer there.Close()
		source := tunnel.Over(there, "n1")
		greeting := source.Receive(&struct{}{})
		_, err := source.Forward(strings.NewReader(header + private + pages))
		ended <- errors.Join(greeting, err)
	}()
	conn, err := qemu.Accept()
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(conn)
	if err = errors.Join(err, conn.Close(), qemu.Close(), <-ended, <-ended); err != nil || string(got) != header+pages {
		t.Errorf("QEMU got %q, %v", got, err)
	}
}
