package hugepages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/cfs/layout/mounttable"
)

// anyNode stands for the pool of the whole machine, which the kernel spreads over its NUMA nodes.
const anyNode = -1

// A counters directory has the kernel's numbers for pages of one size, on one NUMA node or on all.
type counters string

func (p Pool) counters(kib, node int) counters {
	size := fmt.Sprintf("hugepages/hugepages-%dkB", kib)
	if node == anyNode {
		return counters(filepath.Join(p.Sys, "kernel/mm", size))
	}
	return counters(filepath.Join(p.Sys, fmt.Sprintf("devices/system/node/node%d", node), size))
}

func (c counters) read(name string) (int, error) {
	content, err := os.ReadFile(filepath.Join(string(c), name+"_hugepages"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(content)))
}

// persistent is the size of the pool without surplus pages, which the kernel frees by itself once
// they are unused. While a QEMU exits both counters fall, so they are read until they fit together.
func (c counters) persistent() (int, error) {
	for {
		before, err1 := c.read("surplus")
		total, err2 := c.read("nr")
		surplus, err3 := c.read("surplus")
		if err := errors.Join(err1, err2, err3); err != nil || surplus == before {
			return total - surplus, err
		}
	}
}

// available is the number of free pages that no mapping has reserved. The kernel counts
// reservations only for the whole machine.
func (c counters) available() (int, error) {
	free, err := c.read("free")
	if err != nil {
		return 0, err
	}
	reserved, err := c.read("resv")
	if errors.Is(err, os.ErrNotExist) {
		return free, nil
	}
	return free - reserved, err
}

func (p Pool) resize(c counters, pages int) error {
	name := filepath.Join(string(c), "nr_hugepages")
	if p.write != nil {
		return p.write(name, pages)
	}
	return os.WriteFile(name, []byte(strconv.Itoa(pages)), 0o644)
}

// grow asks the kernel for more free pages, and returns by how many pages the pool has grown.
func (p Pool) grow(c counters, pages int) (added int, err error) {
	total, err1 := c.read("nr") // the kernel takes over surplus pages before it allocates new ones
	before, err2 := c.persistent()
	if err := errors.Join(err1, err2); err != nil {
		return 0, err
	}
	if err := p.resize(c, total+pages); err != nil {
		return 0, err
	}
	after, err := c.persistent()
	return max(0, after-before), err
}

// shrink takes pages out of the pool. The kernel frees those that are still in use later.
func (p Pool) shrink(c counters, pages int) error {
	now, err := c.persistent()
	if err != nil {
		return err
	}
	size := max(0, now-pages)
	for range shrinkAttempts {
		if err := p.resize(c, size); err != nil {
			return err
		}
		// Pages that an exiting QEMU frees during the resize are marked as surplus, yet stay in the
		// pool for good. They have to become persistent again before they can be taken out.
		surplus, err1 := c.read("surplus")
		available, err2 := c.available()
		stranded := min(surplus, available)
		if err := errors.Join(err1, err2); err != nil || stranded <= 0 {
			return err
		}
		if err := p.resize(c, size+stranded); err != nil {
			return err
		}
	}
	return p.resize(c, size)
}

// shrinkAttempts limits the repeats of a resize: others may keep free pages on one NUMA node and surplus ones on another.
const shrinkAttempts = 5

// mount mounts the file system through which QEMU gets pages of a size, unless it is mounted.
func (p Pool) mount(ctx context.Context, kib int) error {
	dir := filepath.Join(p.MountDir, fmt.Sprintf("%dkB", kib))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	mounts, err := mounttable.Read(mounttable.Own)
	if err != nil || slices.ContainsFunc(mounts.At(dir), func(m mounttable.Mount) bool { return m.FSType == "hugetlbfs" }) {
		return err
	}
	_, err = p.Run(ctx, host.Command{Argv: []string{"mount", "-t", "hugetlbfs", "-o", fmt.Sprintf("pagesize=%dK", kib), "hugetlbfs", dir}})
	return err
}

// maxNode is the highest number that the kernel gives a NUMA node.
const maxNode = 1023

// hostNodes expands numbers and ranges such as 0-1 into the NUMA nodes that offer pages of a size.
func (p Pool) hostNodes(ranges []string, kib int) (nodes []int, err error) {
	for _, text := range ranges {
		from, to, isRange := strings.Cut(text, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.Atoi(from)
		last, err2 := strconv.Atoi(to)
		if err1 != nil || err2 != nil || first > last || last > maxNode {
			return nil, fmt.Errorf("hostnodes: %q is neither a NUMA node nor a range of them", text)
		}
		for node := first; node <= last; node++ {
			if _, err := os.Stat(string(p.counters(kib, node))); err == nil {
				nodes = append(nodes, node)
			}
		}
	}
	return nodes, nil
}
