package spread

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/status"
)

// sample sets a sample, and tells another node of it.
func (n *node) sample(t *testing.T, to *node, vmid int, data string) {
	t.Helper()
	v, err := n.store.Set(status.RRD, fmt.Sprint("pve-vm-9.0/", vmid), []byte(data))
	if err != nil {
		t.Fatal(err)
	}
	n.part.Value(heard{to.part, 1200}, v)
}

// fetchedBy returns how many values and log entries a node fetches when it catches up after do.
func (n *node) fetchedBy(t *testing.T, do func()) (count int) {
	t.Helper()
	n.fetched = nil
	do()
	n.catchUp(t)
	for _, a := range n.fetched {
		count += len(a.values) + len(a.entries)
	}
	return count
}

func (n *node) agreesWith(t *testing.T, owner *node) {
	t.Helper()
	if got, want := n.valuesOf(owner.part.node), owner.valuesOf(owner.part.node); !reflect.DeepEqual(got, want) {
		t.Errorf("%s has %d values of %s, which differ from its own %d", n.part.node, len(got), owner.part.node, len(want))
	}
}

func TestOnlyChangesAreFetched(t *testing.T) {
	nodes := town{}
	a, b, c := nodes.add("a"), nodes.add("b"), nodes.add("c")
	for vmid := range 100 {
		a.sample(t, b, vmid, "old")
	}
	b.catchUp(t)
	c.part.Came("a", "b")
	c.catchUp(t)
	for _, step := range []struct {
		what string
		on   *node
		do   func()
		want int
	}{
		{"an announced sample", b, func() { a.sample(t, b, 7, "new") }, 1},
		{"the same, from a third node", c, func() { c.part.Merge(b.part.State()) }, 1},
		{"a value that gossip has lost", b, func() { a.set(t, "lost", []byte("1")); b.part.Merge(a.part.State()) }, 1},
		{"a peer that is behind", b, func() { b.part.Merge(c.part.State()) }, 0},
		{"a removal that gossip has lost", c, func() { a.set(t, "lost", nil); c.part.Merge(a.part.State()) }, 1},
		{"a node that was dropped", b, func() { b.store.DropNode("a"); b.part.Came("a", "a") }, 101},
	} {
		if got := step.on.fetchedBy(t, step.do); got != step.want {
			t.Errorf("%s: fetched %d values, want %d", step.what, got, step.want)
		}
	}
	b.agreesWith(t, a)
	c.agreesWith(t, a)
}

// TestAGapIsFilled loses one value by gossip, and delivers the next.
func TestAGapIsFilled(t *testing.T) {
	nodes := town{}
	a, b, c := nodes.add("a"), nodes.add("b"), nodes.add("c")
	a.set(t, "lost", []byte("1"))
	a.part.Value(heard{b.part, 1200}, a.set(t, "delivered", []byte("2")))
	c.part.Merge(b.part.State())
	c.catchUp(t)
	c.part.Merge(a.part.State())
	c.catchUp(t)
	c.agreesWith(t, a)
}

func TestANodeRestartsWithAnEarlierClock(t *testing.T) {
	nodes := town{}
	a, b := nodes.add("a"), nodes.add("b")
	a.sample(t, b, 100, "before")
	b.catchUp(t)
	a.store = status.New("a", func() time.Time { return time.Now().Add(-time.Minute) })
	a.part.store = a.store
	a.sample(t, b, 101, "after")
	b.catchUp(t)
	if _, ok := b.store.Latest(status.RRD, "pve-vm-9.0/101"); !ok {
		t.Error("the sample after the restart is missing")
	}
}

func TestChangesThatExceedOneAnswerArriveInPages(t *testing.T) {
	nodes := town{}
	a, b := nodes.add("a"), nodes.add("b")
	const values = 2*maxAnswer/status.MaxValue + 1
	for i := range values {
		a.set(t, fmt.Sprint("key", i), bytes.Repeat([]byte("x"), status.MaxValue))
	}
	if got := b.fetchedBy(t, func() { b.part.Came("a", "a") }); got != values || len(b.fetched) != 3 {
		t.Errorf("fetched %d values in %d answers, want %d in 3", got, len(b.fetched), values)
	}
	b.agreesWith(t, a)
}

func TestALostLogEntryDoesNotFetchTheWholeLog(t *testing.T) {
	nodes := town{}
	a, b := nodes.add("a"), nodes.add("b")
	const entries = 1000
	for i := range entries {
		a.part.Entry(heard{b.part, 1200}, a.log.Add(status.LogEntry{Node: "a", Time: int64(i)}))
	}
	a.log.Add(status.LogEntry{Node: "a", Time: 5, Message: "lost"})
	if got := b.fetchedBy(t, func() { b.part.Merge(a.part.State()) }); got > entries/20 {
		t.Errorf("fetched %d of %d entries for one that was lost", got, entries)
	}
	if !reflect.DeepEqual(b.log.Entries(), a.log.Entries()) {
		t.Error("the logs differ")
	}
}

// TestMessagesWithoutPositions are those of release 2027.1.8.
func TestMessagesWithoutPositions(t *testing.T) {
	nodes := town{}
	a, b := nodes.add("a"), nodes.add("b")
	v, entry := a.set(t, "load", []byte("1")), a.log.Add(status.LogEntry{Node: "a", Time: 1})
	for request, want := range map[string]answer{
		"\x05\x01a": {values: []status.Value{v}, upTo: a.store.Position("a")},
		"\x05\x00":  {entries: []status.LogEntry{entry}},
	} {
		message, _ := a.part.Answer([]byte(request)) // an error leaves nothing to decode
		if got, err := decodeAnswer(message); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the answer to %q is %v, %v; want %v", request, got, err, want)
		}
	}
	b.part.ask = func(context.Context, string, []byte) ([]byte, error) {
		w := writer{b: []byte{anAnswer, 1}}
		w.value(v)
		return append(w.b, 0), nil
	}
	for _, data := range []string{"2", "3"} {
		v = a.set(t, "load", []byte(data))
		b.part.News([]byte("\x03\x01a\x01a"))
		b.catchUp(t)
		b.agreesWith(t, a)
	}
}

// TestEachChangeIsFetchedOnceBesideAPeerThatHangs has several peers announce the same change.
func TestEachChangeIsFetchedOnceBesideAPeerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := town{}.add("a")
		a.set(t, "load", []byte("1"))
		var requests atomic.Int64
		b := &node{store: status.New("b", time.Now)}
		b.part = New("b", b.store, &status.Log{}, func(string) bool { return true }, func(ctx context.Context, peer string, body []byte) ([]byte, error) {
			if peer == "hung" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			requests.Add(1)
			return a.part.Answer(body)
		}, slog.New(slog.DiscardHandler))
		for i := range 2 * maxFetches {
			b.part.Came(fmt.Sprint("other", i), "hung")
		}
		for _, peer := range []string{"a", "c", "d"} {
			b.part.want(lack{source{peer, "a"}, a.store.Position("a")})
		}
		go b.part.Run(t.Context(), heard{b.part, 1200})
		synctest.Wait()
		b.agreesWith(t, a)
		if got := requests.Load(); got != 1 {
			t.Errorf("%d requests, want 1", got)
		}
	})
}
