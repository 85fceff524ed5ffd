package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/consensus"
	"etcpve/cfs/join"
	"etcpve/cfs/peer"
)

const broughtGuest = "nodes/n2/lxc/100.conf"

// withGuest returns a cluster of one node, a standalone node with a guest, and what that needs to join.
func withGuest(t *testing.T) (member, joiner *machine, e Entry) {
	member, joiner = newMachine(t, 1), newMachine(t, 2)
	member.start()
	joiner.start()
	member.found()
	for _, dir := range []string{"nodes", "nodes/n2", "nodes/n2/lxc", "power", "priv", "priv/inventory"} {
		joiner.mkdir(dir)
	}
	joiner.save(broughtGuest, "hostname: first\n")
	joiner.save("priv/inventory/100", `{"identity":{"guest":"a"}}`)
	joiner.save("power/100", "running\n")
	i, err := member.cluster.Invite(time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	return member, joiner, Entry{Information: i, Addresses: []netip.Addr{joiner.ip}}
}

// awaitGuests is the daemon's wait before it mounts.
func (m *machine) awaitGuests(ctx context.Context) error {
	return m.cluster.AwaitGuests(ctx, m.db.Flush)
}

func TestAJoinWithGuestsSurvivesACrashAtEachStep(t *testing.T) {
	a, b, e := withGuest(t)
	ended, end := context.WithCancel(t.Context())
	end()

	// The cluster commits, and the answer is lost.
	request := join.Request{Node: "n2", Addresses: e.Addresses, Port: port, Token: e.Information.Token}
	_, err := b.cluster.askWithGuests(t.Context(), request, func(ctx context.Context, body []byte) ([]byte, error) {
		answer, err := peer.Contact(ctx, net.JoinHostPort(a.ip.String(), strconv.Itoa(port)), e.Information.Fingerprint, body)
		if !strings.Contains(string(body), `"offer"`) {
			return answer, err
		}
		if _, err := b.cluster.Propose(ended, &command.Command{}); err == nil || b.cluster.gate.slots.TryAcquire(1) {
			t.Error("a save can pass while the cluster looks at the node's files")
		}
		return nil, errors.Join(err, peer.ErrNoAnswer)
	})
	if !errors.Is(err, peer.ErrNoAnswer) || !a.has(broughtGuest, "hostname: first\n")() {
		t.Fatalf("got %v, want the guest in the cluster and no answer", err)
	}
	b.stop()
	b.start()
	if err := b.awaitGuests(ended); err != nil {
		t.Fatalf("the node does not mount its old tree: %v", err)
	}

	// The same command joins, with the files as they are by then.
	b.save(broughtGuest, "hostname: second\n")
	if err := b.cluster.Join(t.Context(), e); err != nil {
		t.Fatal(err)
	}
	if _, err := b.cluster.Propose(t.Context(), &command.Command{Op: command.Write, Path: "lost"}); !errors.Is(err, consensus.ErrNoQuorum) {
		t.Errorf("a save into the old tree: got %v, want it refused", err)
	}

	// The node starts again, and cannot get the tree.
	a.stop()
	b.restartEmpty()
	if err := b.awaitGuests(ended); err == nil {
		t.Error("the node would mount a tree without its guest")
	}
	a.start()
	if err := b.awaitGuests(t.Context()); err != nil || !b.has(broughtGuest, "hostname: second\n")() {
		t.Errorf("got %v, want the guest's second file in the tree that is mounted", err)
	}
	if power, _ := b.tree.Lookup("power/100"); power.Mtime != 1 {
		t.Errorf("the power file was modified at %d, want its old time", power.Mtime)
	}
}

func TestAMemberOfAnOlderReleaseIsNotAskedToTakeGuests(t *testing.T) {
	a, b, e := withGuest(t)
	request := join.Request{Node: "n2", Addresses: e.Addresses, Port: port, Token: e.Information.Token}
	_, err := b.cluster.askWithGuests(t.Context(), request, func(ctx context.Context, body []byte) ([]byte, error) {
		var known join.Request
		if err := json.Unmarshal(body, &known); err != nil {
			return nil, err
		}
		known.Offer = nil
		body, _ = json.Marshal(known)
		return a.cluster.doorman().Admit(ctx, "", body)
	})
	if err == nil || !strings.Contains(err.Error(), "upgrade the cluster first") || len(a.cluster.Definition().Nodes) != 1 {
		t.Errorf("got %v, want the join refused", err)
	}
}
