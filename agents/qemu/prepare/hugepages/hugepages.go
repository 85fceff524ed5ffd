// Package hugepages grows the kernel's pools of huge pages for VMs, and shrinks them again.
//
// Free pages are used first, and only pages that were added for a VM are ever taken out. A file in
// the run directory records them. Its lock is held until QEMU has allocated its memory, so the
// kernel's count of free pages never includes pages that are meant for another VM.
package hugepages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/cfs/layout/statefile"
)

// A Pool is the huge pages of a node.
type Pool struct {
	Sys      string // where sysfs is mounted
	Dir      string // the run directory of the VMs
	MountDir string // for one hugetlbfs per page size
	Run      func(context.Context, host.Command) ([]byte, error)

	write func(name string, pages int) error // replaces the kernel in tests
}

// An addition is a number of pages by which a pool has grown for a VM.
type addition struct {
	VMID  uint32 `json:"vmid"`
	KiB   int    `json:"kib"`
	Node  int    `json:"node"` // or anyNode
	Count int    `json:"count"`
}

// A ledger is the content of the file.
type ledger struct {
	Added []addition `json:"added"`
}

// format is the version of the file.
const format = 1

func (p Pool) file() string { return filepath.Join(p.Dir, "huge-pages") }

// locked calls do with the ledger, under the lock of all processes.
func (p Pool) locked(ctx context.Context, do func(*ledger) error) error {
	unlock, err := host.Flock(ctx, p.file()+".lock")
	if err != nil {
		return err
	}
	defer unlock()
	l, _, err := statefile.LoadOrZero[ledger](p.file(), format)
	if err != nil {
		return err
	}
	return do(&l)
}

// Provide makes sure that the pages are free, and calls allocate, in which QEMU has to take them.
// If anything fails, the pages that this call has added are taken out again.
func (p Pool) Provide(ctx context.Context, vmid uint32, pages cmdline.Pages, allocate func() error) error {
	if pages.Count == 0 {
		return allocate()
	}
	if _, err := os.Stat(string(p.counters(pages.KiB, anyNode))); err != nil {
		return &cmdline.KeyError{Key: "hugepages", Err: fmt.Errorf("this node has no huge pages of %d MiB", pages.KiB>>10)}
	}
	return p.locked(ctx, func(l *ledger) error {
		earlier := len(l.Added)
		err := p.mount(ctx, pages.KiB)
		if err == nil {
			err = p.reserve(l, vmid, pages)
		}
		if err = errors.Join(err, statefile.Save(p.file(), format, *l)); err != nil {
			err = &cmdline.KeyError{Key: "hugepages", Err: err}
		} else if err = allocate(); err == nil {
			return nil
		}
		return errors.Join(err, p.giveBack(l, func(i int, a addition) int {
			if i < earlier {
				return 0
			}
			return a.Count
		}))
	})
}

// reserve grows the pools of the named NUMA nodes, and then that of the machine by what still lacks.
func (p Pool) reserve(l *ledger, vmid uint32, pages cmdline.Pages) error {
	// ensure returns how many pages are available on a node after it was asked for at least want.
	ensure := func(node, want int) (int, error) {
		c := p.counters(pages.KiB, node)
		have, err := c.available()
		if err != nil || have >= want {
			return have, err
		}
		added, err := p.grow(c, want-have)
		if added > 0 {
			l.Added = append(l.Added, addition{VMID: vmid, KiB: pages.KiB, Node: node, Count: added})
		}
		if err != nil {
			return have, err
		}
		return c.available()
	}
	taken := map[int]int{} // by NUMA node, for earlier parts of this VM
	for _, part := range pages.Placed {
		nodes, err := p.hostNodes(part.HostNodes, pages.KiB)
		if err != nil {
			return err
		}
		lacking, err := place(part.Count, nodes, taken, ensure)
		if err != nil {
			return err
		}
		if lacking > 0 && part.Strict {
			return fmt.Errorf("only %d of %d huge pages of %d KiB are available on the host's NUMA node %s",
				part.Count-lacking, part.Count, pages.KiB, strings.Join(part.HostNodes, ";"))
		}
	}
	have, err := ensure(anyNode, pages.Count)
	if err == nil && have < pages.Count {
		err = fmt.Errorf("only %d of %d huge pages of %d KiB are available", have, pages.Count, pages.KiB)
	}
	return err
}

// place finds count pages on some NUMA nodes, notes them in taken, and returns how many it did not
// find. It takes free pages first, then an equal share of new ones from each node, and at last
// whatever a node can give.
func place(count int, nodes []int, taken map[int]int, ensure func(node, want int) (int, error)) (lacking int, err error) {
	for _, ask := range []func(nodesLeft int) int{
		func(int) int { return 0 },
		func(nodesLeft int) int { return (count + nodesLeft - 1) / nodesLeft },
		func(int) int { return count },
	} {
		for i, node := range nodes {
			have, err := ensure(node, taken[node]+ask(len(nodes)-i))
			if err != nil {
				return count, err
			}
			found := min(count, max(0, have-taken[node]))
			taken[node] += found
			count -= found
		}
	}
	return count, nil
}

// Release takes out all pages that were added for a VM.
func (p Pool) Release(ctx context.Context, vmid uint32) error {
	return p.locked(ctx, func(l *ledger) error {
		return p.giveBack(l, func(_ int, a addition) int {
			if a.VMID != vmid {
				return 0
			}
			return a.Count
		})
	})
}

// Shrink takes out the pages of DIMMs that were removed from a VM, as far as they were added for it.
func (p Pool) Shrink(ctx context.Context, vmid uint32, pages cmdline.Pages) error {
	return p.locked(ctx, func(l *ledger) error {
		return p.giveBack(l, func(_ int, a addition) int {
			if a.VMID != vmid || a.KiB != pages.KiB || a.Node != anyNode { // DIMMs are bound to no NUMA node
				return 0
			}
			count := min(a.Count, pages.Count)
			pages.Count -= count
			return count
		})
	})
}

// giveBack takes as many pages of each addition out as share says. The ledger is saved first: after
// a crash in between, pages stay in the pool rather than being taken out twice.
func (p Pool) giveBack(l *ledger, share func(index int, a addition) int) (err error) {
	var returned []addition
	for i, a := range l.Added {
		if a.Count = share(i, a); a.Count > 0 {
			l.Added[i].Count -= a.Count
			returned = append(returned, a)
		}
	}
	if len(returned) == 0 {
		return nil
	}
	l.Added = slices.DeleteFunc(l.Added, func(a addition) bool { return a.Count == 0 })
	err = statefile.Save(p.file(), format, *l)
	// Those of single NUMA nodes go first, or the kernel might choose them for the machine's share.
	slices.SortStableFunc(returned, func(a, b addition) int { return b.Node - a.Node })
	for _, a := range returned {
		err = errors.Join(err, p.shrink(p.counters(a.KiB, a.Node), a.Count))
	}
	return err
}
