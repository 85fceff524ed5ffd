package main

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkSaveAgainstBaseline alternates saves of guest files between this pmxcfs and the program
// that BASELINE names, and reports the medians and the ratio of the daemons' CPU times.
// Each tree's status has been read, so references are indexed.
func BenchmarkSaveAgainstBaseline(b *testing.B) {
	if os.Getenv("BASELINE") == "" {
		b.Skip("BASELINE names no other pmxcfs")
	}
	for _, guests := range []int{100, 10000} {
		b.Run(fmt.Sprint("guests=", guests), func(b *testing.B) {
			nodes := []*node{newNode(b), newNode(b)}
			nodes[1].program = os.Getenv("BASELINE")
			save := func(n *node, i int) time.Duration {
				vmid, begin := 100+i%guests, time.Now()
				text := fmt.Sprintf("memory: %d\nnet0: virtio=BC:24:11:00:%02X:%02X,bridge=vmbr0\nscsi0: local:%d/vm-%[4]d-disk-0.raw,size=8G\n", 32+i, vmid>>8, vmid&255, vmid)
				if err := os.WriteFile(n.path(fmt.Sprintf("nodes/n1/qemu-server/%d.conf", vmid)), []byte(text), 0o640); err != nil {
					b.Fatal(err)
				}
				return time.Since(begin)
			}
			for _, n := range nodes {
				n.start()
				if err := os.MkdirAll(n.path("nodes/n1/qemu-server"), 0o755); err != nil {
					b.Fatal(err)
				}
				for i := range guests {
					save(n, i)
				}
				_, _ = os.ReadFile(n.path(".status/storage.cfg")) // there may be none
			}
			cpu, cpuOfBaseline := nodes[0].cpuTime(), nodes[1].cpuTime()
			var took [2][]time.Duration
			for i := guests; b.Loop(); i++ {
				for _, k := range []int{i % 2, 1 - i%2} {
					took[k] = append(took[k], save(nodes[k], i))
				}
			}
			median := func(k int) float64 { return float64(slices.Sorted(slices.Values(took[k]))[len(took[k])/2]) }
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(0)/1e3, "µs/save")
			b.ReportMetric(median(1)/1e3, "µs/baseline")
			b.ReportMetric(median(0)/median(1), "ratio")
			b.ReportMetric(float64(nodes[0].cpuTime()-cpu)/float64(nodes[1].cpuTime()-cpuOfBaseline), "CPU-ratio")
		})
	}
}

// cpuTime returns the CPU time that the daemon has used.
func (n *node) cpuTime() time.Duration {
	var used unix.Timespec
	clock := int32(^n.cmd.Process.Pid<<3 | 2) // as clock_getcpuclockid(3) returns it
	if err := unix.ClockGettime(clock, &used); err != nil {
		n.t.Fatal(err)
	}
	return time.Duration(used.Nano())
}
