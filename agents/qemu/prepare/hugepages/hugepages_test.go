package hugepages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
)

// A kernel has two NUMA nodes with pages of 2 MiB, and shows them in a sysfs of its own.
type kernel struct {
	*testing.T
	Pool
	pool, used, limit [2]int
}

func newKernel(t *testing.T, pool, limit [2]int) *kernel {
	k := &kernel{T: t, pool: pool, limit: limit}
	k.Pool = Pool{Sys: t.TempDir(), Dir: t.TempDir(), MountDir: t.TempDir(), write: k.setSize,
		Run: func(context.Context, host.Command) ([]byte, error) { return nil, nil }}
	k.show()
	return k
}

func (k *kernel) show() {
	for node, n := range map[int][2]int{0: {k.pool[0], k.used[0]}, 1: {k.pool[1], k.used[1]}, anyNode: {k.pool[0] + k.pool[1], k.used[0] + k.used[1]}} {
		dir := string(k.counters(2048, node))
		err := os.MkdirAll(dir, 0o755)
		for name, value := range map[string]int{"nr": n[0], "free": n[0] - n[1], "surplus": 0} {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name+"_hugepages"), fmt.Appendln(nil, value), 0o644))
		}
		if err != nil {
			k.Error(err)
		}
	}
}

func (k *kernel) setSize(name string, pages int) error {
	defer k.show()
	for node := range 2 {
		if filepath.Dir(name) == string(k.counters(2048, node)) {
			k.pool[node] = max(k.used[node], min(pages, k.limit[node]))
			return nil
		}
	}
	for i := range 10000 { // round the nodes
		switch node, total := i%2, k.pool[0]+k.pool[1]; {
		case total < pages && k.pool[node] < k.limit[node]:
			k.pool[node]++
		case total > pages && k.pool[node] > k.used[node]:
			k.pool[node]--
		}
	}
	return nil
}

// use returns what QEMU does: it takes pages from the given nodes.
func (k *kernel) use(pages int, nodes ...int) func() error {
	return func() error {
		defer k.show()
		for _, node := range nodes {
			got := min(pages, k.pool[node]-k.used[node])
			k.used[node] += got
			pages -= got
		}
		if pages > 0 {
			return errors.New("preallocating memory failed")
		}
		return nil
	}
}

func (k *kernel) stopAll(vmids ...uint32) {
	k.used = [2]int{}
	k.show()
	for _, vmid := range vmids {
		if err := k.Release(k.Context(), vmid); err != nil {
			k.Error(err)
		}
	}
}

func (k *kernel) expect(pool [2]int) {
	k.Helper()
	if k.pool != pool {
		k.Errorf("the NUMA nodes have %v pages, want %v", k.pool, pool)
	}
}

func on(count int, strict bool, nodes ...string) cmdline.Pages {
	return cmdline.Pages{KiB: 2048, Count: count, Placed: []cmdline.PlacedPages{{Count: count, HostNodes: nodes, Strict: strict}}}
}

func TestConcurrentStartsEachGetTheirPages(t *testing.T) {
	k := newKernel(t, [2]int{5, 5}, [2]int{500, 500})
	var starts sync.WaitGroup
	for vmid := range uint32(4) {
		starts.Go(func() {
			if err := k.Provide(t.Context(), vmid, cmdline.Pages{KiB: 2048, Count: 32}, k.use(32, 0, 1)); err != nil {
				t.Error(err)
			}
		})
	}
	starts.Wait()
	k.expect([2]int{64, 64})
	k.stopAll(0, 1, 2, 3, 3)
	k.expect([2]int{5, 5})
}

func TestPagesComeFromTheNamedNodes(t *testing.T) {
	for name, c := range map[string]struct {
		pool, limit, want [2]int
		pages             cmdline.Pages
		from              []int
		refusal           string
	}{
		"one node":               {limit: [2]int{99, 99}, pages: on(32, true, "1"), from: []int{1}, want: [2]int{0, 32}},
		"free pages elsewhere":   {pool: [2]int{40, 0}, limit: [2]int{99, 99}, pages: on(32, true, "1"), from: []int{1}, want: [2]int{40, 32}},
		"a range, evenly":        {limit: [2]int{99, 99}, pages: on(32, true, "0-1"), from: []int{0, 1}, want: [2]int{16, 16}},
		"free pages first":       {pool: [2]int{0, 32}, limit: [2]int{99, 99}, pages: on(32, true, "0", "1"), from: []int{0, 1}, want: [2]int{0, 32}},
		"the last node is short": {limit: [2]int{99, 4}, pages: on(32, true, "0-1"), from: []int{0, 1}, want: [2]int{28, 4}},
		"preferred falls back":   {limit: [2]int{99, 4}, pages: on(32, false, "1"), from: []int{1, 0}, want: [2]int{28, 4}},
		"bind does not":          {limit: [2]int{99, 4}, pages: on(32, true, "1"), refusal: "hugepages: only 4 of 32 huge pages of 2048 KiB are available on the host's NUMA node 1"},
		"no such node":           {limit: [2]int{99, 99}, pages: on(32, true, "2"), refusal: "only 0 of 32"},
		"too few":                {pool: [2]int{1, 1}, limit: [2]int{4, 4}, pages: cmdline.Pages{KiB: 2048, Count: 32}, refusal: "only 8 of 32", want: [2]int{1, 1}},
		"no such size":           {pages: cmdline.Pages{KiB: 1 << 20, Count: 1}, refusal: "this node has no huge pages of 1024 MiB"},
		"QEMU fails":             {limit: [2]int{99, 99}, pages: on(32, true, "1"), refusal: "preallocating memory failed"},
	} {
		t.Run(name, func(t *testing.T) {
			k := newKernel(t, c.pool, c.limit)
			err := k.Provide(t.Context(), 100, c.pages, k.use(c.pages.Count, c.from...))
			if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want %q", err, c.refusal)
			}
			k.expect(c.want)
			k.stopAll(100)
			k.expect(c.pool)
		})
	}
}

func TestOnlyAddedPagesAreTakenOut(t *testing.T) {
	k := newKernel(t, [2]int{10, 10}, [2]int{99, 99})
	if err := k.Provide(t.Context(), 100, cmdline.Pages{KiB: 2048, Count: 30}, k.use(30, 0, 1)); err != nil {
		t.Fatal(err)
	}
	k.stopAll()
	if err := k.Shrink(t.Context(), 100, cmdline.Pages{KiB: 2048, Count: 4}); err != nil {
		t.Fatal(err)
	}
	k.expect([2]int{13, 13})
	if err := k.Shrink(t.Context(), 100, cmdline.Pages{KiB: 2048, Count: 20}); err != nil {
		t.Fatal(err)
	}
	k.expect([2]int{10, 10})
}

// When QEMU frees pages during a resize, Linux marks them as surplus and keeps them.
func TestPagesThatAreFreedDuringAResizeAreTakenOut(t *testing.T) {
	k := newKernel(t, [2]int{32, 0}, [2]int{})
	c, total, surplus, isExiting := k.counters(2048, anyNode), 32, 0, true
	k.write = func(_ string, pages int) (err error) {
		switch persistent := total - surplus; {
		case isExiting:
			total, surplus, isExiting = 7, 7, false
		case pages > persistent:
			total, surplus = max(total, pages), max(0, total-pages)
		default:
			total -= persistent - pages
		}
		for name, value := range map[string]int{"nr": total, "free": total, "surplus": surplus} {
			err = errors.Join(err, os.WriteFile(filepath.Join(string(c), name+"_hugepages"), fmt.Appendln(nil, value), 0o644))
		}
		return err
	}
	if err := k.shrink(c, 32); err != nil || total != 0 {
		t.Errorf("got %v and a pool of %d pages, want none", err, total)
	}
}
