package files

import (
	"slices"
	"testing"

	"etcpve/cfs/format/members"
)

func TestEssentialNodes(t *testing.T) {
	for _, c := range []struct {
		online map[string]bool
		want   []string
	}{
		{map[string]bool{"n1": true}, nil},
		{map[string]bool{"n1": true, "n2": true}, []string{"n1", "n2"}},
		{map[string]bool{"n1": true, "n2": true, "n3": true}, nil},
		{map[string]bool{"n1": true, "n2": false, "n3": true}, []string{"n1", "n3"}},
	} {
		m := members.Members{Self: "n1", Cluster: true, Nodes: map[string]members.Node{}}
		for name, isOnline := range c.online {
			m.Nodes[name] = members.Node{Online: isOnline}
		}
		if got := essentialNodes(m); !slices.Equal(got, c.want) {
			t.Errorf("%v: got %v, want %v", c.online, got, c.want)
		}
	}
}
