package virtual

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/layout"
	"etcpve/cfs/status"
	"etcpve/cfs/tree"
)

func TestStatusOfASharedFileDoesNotDependOnWhoWroteLast(t *testing.T) {
	const path, content = "firewall/cluster.fw", "[OPTIONS]\n"
	tr := tree.New()
	for i, c := range []command.Command{
		{Op: command.Mkdir, Path: "nodes"}, {Op: command.Mkdir, Path: "nodes/n1"}, {Op: command.Mkdir, Path: "nodes/n2"},
		{Op: command.Mkdir, Path: "firewall"}, {Op: command.Write, Path: path, Data: []byte(content)},
	} {
		x := tr.Begin()
		if r, _ := x.Apply(uint64(i+1), &c); r.Err != nil {
			t.Fatal(c.Path, r.Err)
		}
		x.Publish()
	}
	cluster := Cluster{Nodes: []Member{{Name: "n1", Online: true}, {Name: "n2", Online: true}, {Name: "n3"}}}
	n1 := Documents{Node: "n1", Tree: tr, Store: status.New("n1", time.Now), Cluster: func() Cluster { return cluster }}
	n2 := Documents{Node: "n2", Tree: tr, Store: status.New("n2", time.Now)}
	digest := "digest: " + layout.Digest(content) + "\n"
	own := map[string]string{"n1": "state: applied\n" + digest + "scope: node\n", "n2": "state: failed\n" + digest + "scope: node\nerror: no iptables\n"}
	if err := n2.Write(path, []byte(own["n2"])); err != nil {
		t.Fatal(err)
	}
	n1.Store.Apply(n2.Store.Since("n2", status.Position{}))
	if err := n1.Write(path, []byte(own["n1"])); err != nil {
		t.Fatal(err)
	}

	want := "state: failed\n" + digest + "node: n2\nnode n2: failed\nnode n3: unknown: the node is offline\nnode n1: applied\nerror: no iptables (on n2)\n"
	if got, err := n1.Read(path, 0); string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if info, err := n1.Stat(path); info.Size != len(want) {
		t.Errorf("size: got %d, %v; want %d", info.Size, err, len(want))
	}
	for node, want := range own {
		if got, err := n1.Read("nodes/"+node+"/"+path, 0); string(got) != want {
			t.Errorf("of %s: got %q, %v; want %q", node, got, err, want)
		}
	}
	for dir, want := range map[string]string{"nodes/n2": "firewall", "nodes/n2/firewall": "cluster.fw", "nodes": "n1 n2"} {
		items, err := n1.List(dir)
		var names []string
		for _, item := range items {
			names = append(names, item.Name)
		}
		if info, _ := n1.Stat(dir); strings.Join(names, " ") != want || !info.Dir {
			t.Errorf("%s: got %s, want a directory with %s", dir, fmt.Sprint(info, names, err), want)
		}
	}
}
