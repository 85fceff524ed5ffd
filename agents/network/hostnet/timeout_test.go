package hostnet

import (
	"fmt"
	"testing"
	"time"

	"etcpve/agents/ha"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

func TestARollbackComesBeforeTheWatchdog(t *testing.T) {
	n := Node{Name: "n1"}
	for lease := ha.MinLease; lease <= ha.DefaultLease; lease++ {
		w, err := n.wanted(view.Of(pvefs.At(t.TempDir())).With(map[string][]byte{
			n.Path():           []byte("auto vmbr0\niface vmbr0 inet manual\n"),
			"ha/resources.cfg": []byte("vm: 100\n"),
			"datacenter.cfg":   fmt.Appendf(nil, "ha-lease: %d\n", lease),
		}))
		if limit := lease.WatchdogTimeout() / 2; err != nil || w.Timeout > limit || w.Timeout < 5*time.Second {
			t.Errorf("lease %d: got the timeout %s and %v, want 5s to %s", lease, w.Timeout, err, limit)
		}
	}
}
