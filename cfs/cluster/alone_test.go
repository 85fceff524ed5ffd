package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/consensus"
	"etcpve/cfs/join"
	"etcpve/cfs/peer"
)

// restartAlone runs the node as the daemon does that goes on as a group of one.
func (m *machine) restartAlone() {
	m.t.Helper()
	m.stop()
	m.singleNode = true
	m.start()
	m.singleNode = false
	m.eventually("leading", m.order.Quorate)
	if err := m.order.SetMember(m.t.Context(), m.order.Status(), m.order.Status().ID, consensus.Voter); err != nil {
		m.t.Fatal(err)
	}
}

// TestARemovedNodeKnowsItAndGoesOnAlone removes a node that is off, so that it cannot have
// heard of it.
func TestARemovedNodeKnowsItAndGoesOnAlone(t *testing.T) {
	a, b, c := three(t)
	c.stop()
	if err := a.cluster.Remove(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	b.save("after", "n3")
	c.start()
	c.eventually("knowing that it was removed", func() bool { return strings.Contains(c.cluster.Report().Estranged, "removed") })
	if err := c.write("x", "x"); err == nil {
		t.Error("a node that was removed writes")
	}
	if _, err := b.cluster.Create(t.Context(), Founding{Cluster: "b", Addresses: []netip.Addr{b.ip}}); err == nil {
		t.Error("a member formed another cluster")
	}
	anew, err := c.cluster.Create(t.Context(), Founding{Cluster: "solo", Addresses: []netip.Addr{c.ip}, Votes: 1})
	if err != nil || !anew {
		t.Fatalf("anew %v, %v", anew, err)
	}
	c.restartAlone()
	c.save("alone", "x")
	c.eventually("having its own definition in the tree", func() bool {
		e, ok := c.tree.Lookup("corosync.conf")
		return ok && strings.Contains(string(e.Data), "cluster_name: solo") && !strings.Contains(string(e.Data), "n1")
	})
	if r := c.cluster.Report(); r.Estranged != "" || len(r.Nodes) != 1 || r.Cluster != "solo" {
		t.Errorf("report %+v", r)
	}
	if r := a.cluster.Report(); len(r.Nodes) != 2 || !r.Quorate {
		t.Errorf("the cluster that it left: %+v", r)
	}
}

// TestAMembersDatabaseOnANewMachineGoesOnAlone: all that it lacks is what only the node had.
func TestAMembersDatabaseOnANewMachineGoesOnAlone(t *testing.T) {
	_, b, c := three(t)
	c.stop()
	b.stop()
	if err := os.RemoveAll(string(c.home())); err != nil {
		t.Fatal(err)
	}
	c.start() // as node 1, which it is not
	c.eventually("saying what is wrong", func() bool { return strings.Contains(c.cluster.Report().Estranged, "is missing") })
	restarted := make(chan bool, 1)
	c.cluster.config.Restart.AsSingleNode = func(bool) { restarted <- true }
	if _, err := c.cluster.Verbs()["survive"](context.Background(), json.RawMessage("1")); err != nil {
		t.Fatal(err)
	}
	<-restarted
	c.cluster.adopt() // until the restart, the tree has the old cluster's definition
	c.restartAlone()
	c.save("restored", "x")
	if !c.has("before", "the cluster")() || len(c.cluster.Report().Nodes) != 1 {
		t.Errorf("report %+v", c.cluster.Report())
	}
}

// TestTheClustersDefinitionCounts changes what a node keeps of it by hand, as people did to
// rename one.
func TestTheClustersDefinitionCounts(t *testing.T) {
	a, b, c := three(t)
	c.stop()
	_, text, err := c.home().Definition()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.home().Note([]byte(strings.Replace(string(text), "quorum_votes: 1", "quorum_votes: 0", 1))); err != nil {
		t.Fatal(err)
	}
	c.start()
	c.eventually("having the cluster's", func() bool {
		_, now, err := c.home().Definition()
		return err == nil && string(now) == string(text)
	})
	renamed := strings.Replace(string(text), "name: n3\n", "name: web3\n", 1)
	if err := c.home().Note([]byte(renamed)); err != nil {
		t.Fatal(err)
	}
	if own, err := Recognize(t.Context(), c.home(), "web3", port); err == nil || !strings.Contains(err.Error(), "pvecm rename n3 web3") {
		t.Errorf("a node that the cluster calls n3 is %+v, %v", own, err)
	}
	c.stop()
	a.eventually("missing n3", func() bool { return len(a.cluster.Alive()) == 2 })
	if err := a.cluster.Rename(t.Context(), Renaming{Node: "n2", Name: "x"}); err == nil {
		t.Error("a node that answers was renamed")
	}
	if err := a.cluster.Rename(t.Context(), Renaming{Node: "n3", Name: "web3"}); err != nil {
		t.Fatal(err)
	}
	b.eventually("knowing the new name", func() bool { _, ok := b.cluster.Definition().Node("web3"); return ok })
	if err := Readmit(t.Context(), c.home(), "web3", port); err != nil {
		t.Fatal(err)
	}
	c.name = "web3"
	c.start()
	c.eventually("back under its new name", c.order.Quorate)
	c.save("from-web3", "x")
	a.eventually("hearing web3", func() bool { return len(a.cluster.Alive()) == 3 })
}

// TestANameThatAnotherMachineHasIsNotRenewed removes a node, and another machine joins under
// its name. The first one still has its key and the cluster's secret.
func TestANameThatAnotherMachineHasIsNotRenewed(t *testing.T) {
	a, _, c := three(t)
	if err := Readmit(t.Context(), c.home(), "n3", port); err != nil {
		t.Fatalf("a member is not recognized: %v", err)
	}
	c.stop()
	if err := a.cluster.Remove(t.Context(), "n3"); err != nil {
		t.Fatal(err)
	}
	a.eventually("two votes", a.votes(2))
	d := newMachine(t, 4)
	d.name = "n3"
	d.start()
	d.enter(a)
	d.eventually("having the tree", d.has("before", "the cluster"))
	if err := Readmit(t.Context(), d.home(), "n3", port); err != nil {
		t.Errorf("the machine that has the name now: %v", err)
	}
	if err := Readmit(t.Context(), c.home(), "n3", port); !errors.Is(err, join.ErrNoMember) {
		t.Errorf("the machine that had the name: %v", err)
	}
	c.start()
	var peers *peer.Peers
	c.eventually("listening", func() bool { peers, _ = c.cluster.route(1); return peers != nil })
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := where(ctx, peers, "n1"); err == nil {
		t.Error("a member answers the machine that had the name")
	}
	if a.cluster.mayGossip("n3", c.cluster.announcement()) {
		t.Error("the machine that had the name counts as online")
	}
	if !a.cluster.mayGossip("n3", d.cluster.announcement()) {
		t.Error("the machine that has the name does not count as online")
	}
	if a.cluster.mayGossip("n3", []byte{2}) {
		t.Error("a machine that announces no key counts as online")
	}
}

// TestARemovedNodeReturnsByPassword knows the member by the certificate of its API, and has its guests in the tree.
func TestARemovedNodeReturnsByPassword(t *testing.T) {
	a, b := two(t)
	for _, dir := range []string{"nodes", "nodes/n1", "nodes/n1/lxc"} {
		a.mkdir(dir)
	}
	shown, err := join.NewAuthority(time.Now()) // any certificate with its key
	if err != nil {
		t.Fatal(err)
	}
	certText, key, _ := shown.PEM()
	cert, err := join.ParseCertificate(certText)
	if err != nil {
		t.Fatal(err)
	}
	a.save("nodes/n1/pve-ssl.pem", string(certText))
	a.save("nodes/n1/pve-ssl.key", string(key))
	a.save("nodes/n1/lxc/100.conf", "hostname: h\n")
	b.eventually("having the guest", b.has("nodes/n1/lxc/100.conf", "hostname: h\n"))
	a.remove("n2", 1)
	b.eventually("without quorum", func() bool { return !b.order.Quorate() })
	e := Entry{Information: join.Information{Address: a.ip.String(), Port: port}, Password: "root's", Addresses: []netip.Addr{b.ip}}
	e.Information.Fingerprint = join.Fingerprint(cert)[:93] + "xx"
	if err := b.cluster.Join(t.Context(), e); err == nil {
		t.Fatal("a member with another fingerprint was accepted")
	}
	e.Information.Fingerprint = join.Fingerprint(cert)
	b.untilAgreed("joining", func() error { return b.cluster.Join(t.Context(), e) })
}

func TestARemovedNodeReturnsUnderAnotherName(t *testing.T) {
	a, b, c := three(t)
	c.stop()
	a.eventually("refusing another name to a member", func() bool {
		_, err := Recognize(t.Context(), c.home(), "delta", port)
		return errors.Is(err, join.ErrNoMember) && strings.Contains(err.Error(), "pvecm rename n3 delta")
	})
	a.remove("n3", 1, 2)
	b.eventually("knowing of the removal", func() bool { return len(b.cluster.Definition().Nodes) == 2 })
	c.name = "delta"
	c.start()
	if r := c.cluster.Report(); !r.Removed || r.Quorate {
		t.Errorf("got %+v, want a removed node without quorum", r)
	}
	c.enter(a)
	c.save("from-delta", "x")
	a.eventually("hearing delta", a.has("from-delta", "x"))
}

func TestARenamedNodeLearnsItsName(t *testing.T) {
	a, _, c := three(t)
	c.stop()
	a.eventually("renaming n3", func() bool { return a.cluster.Rename(t.Context(), Renaming{Node: "n3", Name: "web3"}) == nil })
	c.start()
	c.eventually("knowing its new name", func() bool {
		_ = c.cluster.askRenewal(t.Context()) // it fails in any case
		return strings.Contains(c.cluster.Report().Estranged, "renamed to web3")
	})
}

func TestARecheckNoticesAPeerThatHasJustStopped(t *testing.T) {
	a, b := two(t)
	a.eventually("hearing both voters", func() bool { return a.cluster.majorityAnswers(t.Context()) })
	b.stop()
	a.cluster.awaitSilentVoters(t.Context(), time.Now().Add(patience), a.order.Quorate)
	if a.order.Quorate() {
		t.Error("the node still counts as quorate")
	}
}
