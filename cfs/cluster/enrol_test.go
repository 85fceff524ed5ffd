package cluster

import (
	"net/netip"
	"strings"
	"testing"

	"etcpve/cfs/join"
)

func TestANodeThatCannotReadBatchesIsNotEnrolled(t *testing.T) {
	a := newMachine(t, 1)
	a.start()
	a.save("before", "the cluster")
	a.found()
	for _, format := range []int{0, 1} {
		r := join.Request{Node: "n2", Addresses: []netip.Addr{a.ip.Next()}, PublicKey: []byte("key"), LogFormat: format}
		if _, err := (enrolment{a.cluster}).Enroll(t.Context(), r); err == nil || !strings.Contains(err.Error(), "upgrade it before it joins") {
			t.Errorf("log format %d: got %v, want the node refused", format, err)
		}
	}
	if nodes := a.cluster.Definition().Nodes; len(nodes) != 1 {
		t.Errorf("got the members %v, want only n1", nodes)
	}
}
