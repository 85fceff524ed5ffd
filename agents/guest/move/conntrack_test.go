package move

import (
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// TestManyConnectionsOfOneGuest copies TCP and UDP of both families to another network
// namespace, twice, and leaves those of another guest.
func TestManyConnectionsOfOneGuest(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	runtime.LockOSThread() // the thread ends with the test
	must(unix.Unshare(unix.CLONE_NEWNET))
	h, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
	must(err)
	defer h.Close()
	const each = 1000
	for family, ip := range map[netlink.InetFamily]net.IP{unix.AF_INET: net.IPv4(192, 0, 2, 1).To4(), unix.AF_INET6: net.ParseIP("2001:db8::1")} {
		for n := range uint16(2 * each) {
			f := netlink.ConntrackFlow{FamilyType: uint8(family), Mark: uint32(100 + n/each), TimeOut: 3600}
			protocol := uint8(unix.IPPROTO_UDP)
			if n%2 == 0 {
				protocol, f.ProtoInfo = unix.IPPROTO_TCP, &netlink.ProtoInfoTCP{State: nl.TCP_CONNTRACK_ESTABLISHED}
			}
			f.Forward = netlink.IPTuple{Protocol: protocol, SrcIP: ip, DstIP: ip, SrcPort: 1024 + n, DstPort: 7}
			f.Reverse = netlink.IPTuple{Protocol: protocol, SrcIP: ip, DstIP: ip, SrcPort: 7, DstPort: 1024 + n}
			must(h.ConntrackCreate(netlink.ConntrackTable, family, &f))
		}
	}
	began := time.Now()
	entries, err := dumpConnections(100)
	must(err)
	must(unix.Unshare(unix.CLONE_NEWNET))
	must(restoreConnections(entries))
	t.Logf("%d entries in %s", len(entries), time.Since(began))
	must(restoreConnections(entries))
	for vmid, want := range map[uint32]int{100: 2 * each, 101: 0} {
		if got, err := dumpConnections(vmid); len(got) != want {
			t.Errorf("guest %d has %d connections, want %d: %v", vmid, len(got), want, err)
		}
	}
	if restoreConnections([]conntrackEntry{entries[0][:12]}) == nil {
		t.Error("half an entry was taken")
	}
}
