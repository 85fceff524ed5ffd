package membership

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/fixtures/await"
	"etcpve/fixtures/long"
)

// witness is a carrier that notes when news has come.
type witness struct {
	mu     sync.Mutex // guards what follows
	seen   map[string]time.Time
	merged map[string]bool // what exchanges of states have brought
}

func (w *witness) State() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	return []byte(strings.Join(slices.Collect(maps.Keys(w.seen)), "\n"))
}

func (w *witness) Merge(state []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for body := range strings.SplitSeq(string(state), "\n") {
		w.merged[body] = true
	}
}

func (w *witness) knows(body string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.merged[body] || !w.seen[body].IsZero()
}

func (w *witness) News(body []byte) (string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.seen[string(body)]; known {
		return "", false
	}
	w.seen[string(body)] = time.Now()
	return string(body), true
}

func (w *witness) when(body string) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[body]
}

// crowd starts nodes in one process, under virtual time, that all know each other.
func crowd(t *testing.T, size int) (nodes []*Gossip, witnesses []*witness) {
	t.Helper()
	network := &air{stations: map[string]*station{}}
	for i := range size {
		name := fmt.Sprint("n", i)
		w := &witness{seen: map[string]time.Time{}, merged: map[string]bool{}}
		g, err := Start(Config{
			Node: name, Key: key, Timing: LAN(), Log: slog.New(slog.DiscardHandler),
			Allowed: func(string, []byte) bool { return true }, transport: network.station(),
		}, w)
		if err != nil {
			t.Fatal(err)
		}
		if i > 0 {
			if err := g.Join("127.0.0.1:1"); err != nil {
				t.Fatal(err)
			}
		}
		nodes, witnesses = append(nodes, g), append(witnesses, w)
	}
	for _, g := range nodes {
		for tries := 0; g.count() < size; tries++ {
			if time.Sleep(100 * time.Millisecond); tries == 600 {
				t.Fatalf("%s knows %d of %d", g.config.Node, g.count(), size)
			}
		}
	}
	return nodes, witnesses
}

// disperse ends them all and what is under way.
func disperse(t *testing.T, nodes []*Gossip) {
	t.Helper()
	for _, g := range nodes {
		if err := g.list.Shutdown(); err != nil {
			t.Error(err)
		}
	}
	time.Sleep(time.Minute)
}

// TestNewsReachesMoreNodesThanItsSenderTells counts on those who hear it first: a sender alone tells it
// twelve times only. All choose their listeners at random, so in rare cases a node is
// left out, and learns the news from an exchange of states.
func TestNewsReachesMoreNodesThanItsSenderTells(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, witnesses := crowd(t, 24)
		defer disperse(t, nodes)
		var items []string
		for i := range 20 {
			items = append(items, fmt.Sprint("item ", i))
			if err := nodes[0].Spread(items[i], []byte(items[i])); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		for _, item := range items {
			leftOut := slices.DeleteFunc(slices.Clone(witnesses[1:]), func(w *witness) bool { return !w.when(item).IsZero() })
			if len(leftOut) > 2 {
				t.Fatalf("%s did not reach %d nodes, want 2 at most", item, len(leftOut))
			}
			for _, w := range leftOut {
				await.True(t, item+" comes with a state", func() bool { return w.knows(item) })
			}
		}
	})
}

// TestNewsRarelyMissesANode has nine nodes, the most that memberlist by itself would tell only four times.
func TestNewsRarelyMissesANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, witnesses := crowd(t, 9)
		defer disperse(t, nodes)
		const items, allowed = 400, 5
		missed := 0
		for i := range items {
			item := fmt.Sprint("item ", i)
			witnesses[0].News([]byte(item)) // a node does not pass on its own news when that comes back
			if err := nodes[0].Spread(item, []byte(item)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if slices.ContainsFunc(witnesses, func(w *witness) bool { return w.when(item).IsZero() }) {
				missed++
			}
		}
		t.Logf("%d of %d items missed a node", missed, items)
		if missed > allowed {
			t.Errorf("want %d at most", allowed)
		}
	})
}

// TestADeadNodeIsMissedWithinThreeSeconds takes the median, because nodes probe each other in a random order.
func TestADeadNodeIsMissedWithinThreeSeconds(t *testing.T) {
	var took []time.Duration
	for range 11 {
		synctest.Test(t, func(t *testing.T) {
			nodes, _ := crowd(t, 7)
			defer disperse(t, nodes[1:])
			if err := nodes[0].list.Shutdown(); err != nil { // no good-bye, as in a crash
				t.Fatal(err)
			}
			died := time.Now()
			for _, g := range nodes[1:] {
				await.Equal(t, g.config.Node+" misses the dead node", g.count, 6)
			}
			took = append(took, time.Since(died))
		})
	}
	if slices.Sort(took); !t.Failed() && (took[len(took)/2] > 3*time.Second || slices.Max(took) > 10*time.Second) {
		t.Errorf("all nodes miss a dead one after %v, want a median of 3 s at most, and none above 10 s", took)
	}
	t.Log(took)
}

// TestNewsReachesACrowd measures how long news of one node takes to reach 50 and 200.
func TestNewsReachesACrowd(t *testing.T) {
	long.Test(t, "crowd", "CROWD")
	for _, size := range []int{3, 50, 200} {
		synctest.Test(t, func(t *testing.T) {
			nodes, witnesses := crowd(t, size)
			defer disperse(t, nodes)
			var took []time.Duration
			for i := range 5 {
				body, begun := fmt.Sprint("change ", i), time.Now()
				if err := nodes[i%size].Spread(body, []byte(body)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				last := begun
				for k, w := range witnesses {
					at := w.when(body)
					if k != i%size && at.IsZero() {
						t.Fatalf("%d nodes: news did not reach node %d", size, k)
					}
					if at.After(last) {
						last = at
					}
				}
				took = append(took, last.Sub(begun))
			}
			slices.Sort(took)
			t.Logf("%d nodes: news reaches all after %v (median of %d), %v at worst", size, took[len(took)/2], len(took), took[len(took)-1])
			if worst := took[len(took)-1]; worst > time.Second {
				t.Errorf("%d nodes: %v", size, worst)
			}
		})
	}
}
