package qemu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
)

// hugeDir is where the kernel offers huge pages of one size to QEMU.
const hugeDir = "/run/hugepages/kvm"

// reservePages makes the kernel set aside the huge pages of a guest and returns
// how many it had to add to those that were free.
func reservePages(ctx context.Context, p cmdline.Pages) (added int, err error) {
	if p.Count == 0 {
		return 0, nil
	}
	if err := mountPages(ctx, p.KiB); err != nil {
		return 0, err
	}
	free, err := pageCounter(p.KiB, "free_hugepages")
	if err != nil || free >= p.Count {
		return 0, err
	}
	total, err := pageCounter(p.KiB, "nr_hugepages")
	if err != nil {
		return 0, err
	}
	if err := setPages(p.KiB, total+p.Count-free); err != nil {
		return 0, err
	}
	after, err := pageCounter(p.KiB, "nr_hugepages")
	if added = after - total; err == nil && free+added < p.Count {
		err = fmt.Errorf("only %d of %d huge pages of %d KiB are available", free+added, p.Count, p.KiB)
		_ = setPages(p.KiB, total) // what is left over is reported by the next try
		added = 0
	}
	return added, err
}

// releasePages gives back what reservePages had to add.
func releasePages(kib, added int) error {
	if added == 0 {
		return nil
	}
	total, err := pageCounter(kib, "nr_hugepages")
	if err != nil {
		return err
	}
	return setPages(kib, max(0, total-added))
}

func mountPages(ctx context.Context, kib int) error {
	dir := filepath.Join(hugeDir, fmt.Sprintf("%dkB", kib))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil || strings.Contains(string(mounts), " "+dir+" hugetlbfs ") {
		return err
	}
	_, err = host.System{}.Run(ctx, host.Command{Argv: []string{"mount", "-t", "hugetlbfs", "-o", fmt.Sprintf("pagesize=%dK", kib), "hugetlbfs", dir}})
	return err
}

func pageFile(kib int, name string) string {
	return fmt.Sprintf("/sys/kernel/mm/hugepages/hugepages-%dkB/%s", kib, name)
}

// pageCounter reads one of the kernel's counters of pages of a size.
func pageCounter(kib int, name string) (int, error) {
	content, err := os.ReadFile(pageFile(kib, name))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(content)))
}

func setPages(kib, n int) error {
	return os.WriteFile(pageFile(kib, "nr_hugepages"), []byte(strconv.Itoa(n)), 0o644)
}
