package remote

import (
	"log/slog"
	"strings"
	"testing"

	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout"
)

func TestGoldenDoor(t *testing.T) {
	methodtest.Check(t, append(TunnelServer{Kind: layout.QEMU}.Methods(), TunnelServer{Kind: layout.LXC}.Methods()...), nil)
}

// TestTunnelsAreForWhoMay: that VMs do arrive is tested between two clusters.
func TestTunnelsAreForWhoMay(t *testing.T) {
	tree := resttest.NewTree(t)
	s := tree.Serve(TunnelServer{Tree: tree.Mount, Node: "n1", Kind: layout.QEMU, Guests: tree.Mount.Dir(), Keys: tree.Who, Log: slog.New(slog.DiscardHandler)}.Methods())
	tree.Put("100.mtunnel", "")
	ticket := func(socket string) string {
		text, err := tree.Who.TunnelTicket("root@pam!ci", socket)
		tree.Must(err)
		return "GET /mtunnelwebsocket?socket=" + socket + "&ticket=" + strings.ReplaceAll(text, "+", "%2B")
	}
	for _, c := range []struct {
		request, headers string
		status           int
		want             string
	}{
		{"POST /mtunnel", resttest.Ann, 403, "Permission check failed (/, Sys.Incoming)"},
		{"POST /mtunnel?bridges=nosuch0", resttest.Root, 500, "bridge 'nosuch0' does not exist"},
		{"GET /mtunnelwebsocket?socket=/etc/passwd&ticket=PVETUNNEL:1::x", resttest.Root, 403, "invalid ticket"},
		{ticket(tree.Mount.Path("100.mtunnel")), resttest.Ann, 403, "invalid ticket"},
		{ticket("/etc/passwd"), resttest.Root, 403, "'/etc/passwd' is not a migration socket of VM 100"},
		{ticket(tree.Mount.Path("100.mtunnel")), resttest.Root, 500, "connection refused"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if status, body := s.Ask(method, "/api2/json/nodes/n1/qemu/100"+path, c.headers, nil); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s as %q: %d %s, want %q", c.request, c.headers, status, body, c.want)
		}
	}
}
