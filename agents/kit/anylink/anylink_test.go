package anylink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"etcpve/cfs/format/corosync"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

type dialed struct {
	net.Conn
	address string
}

func TestAnotherLinkIsUsedOnlyIfTheFirstFails(t *testing.T) {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		switch {
		case strings.HasPrefix(address, "up"):
			return dialed{address: address}, nil
		case strings.HasPrefix(address, "silent"):
			<-ctx.Done()
		}
		return nil, errors.New("no " + address)
	}
	for links, want := range map[string]string{
		"up0 up1": "up0:1", "down0 up1": "up1:1", "silent0 silent1 up2": "up2:1", "down0 down1": "no down0:1", "down0": "no down0:1",
	} {
		synctest.Test(t, func(t *testing.T) {
			hosts := strings.Fields(links)
			conn, err := withFallback(dial, func() []string { return hosts })(t.Context(), "tcp", hosts[0]+":1")
			got := fmt.Sprint(err)
			if err == nil {
				got = conn.(dialed).address
			}
			if got != want {
				t.Errorf("links %s: got %s, want %s", links, got, want)
			}
		})
	}
}

func TestTheLinksOfANodeAreRead(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	root := corosync.New("lab", corosync.Node{Name: "n1", ID: 1, Addresses: map[int]string{0: "192.0.2.1", 1: "198.51.100.1"}})
	if err := os.WriteFile(tree.Path(corosync.File), []byte(corosync.Format(root)), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := Addresses(view.Of(tree), "n1")
	if want := []string{"192.0.2.1", "198.51.100.1"}; !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}
