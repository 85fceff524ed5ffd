package cgroup

import (
	"strconv"
	"strings"
	"time"
)

// CPU is the CPU time that a running container has used.
func (n Node) CPU(v Versions, vmid uint32) time.Duration {
	if v["cpuacct"] == 1 {
		ns, _ := strconv.ParseInt(n.Read(v, vmid, "cpuacct", "cpuacct.usage"), 10, 64) // none yet
		return time.Duration(ns)
	}
	for line := range strings.Lines(n.Read(v, vmid, "cpu", "cpu.stat")) {
		if text, ok := strings.CutPrefix(line, "usage_usec "); ok {
			us, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
			return time.Duration(us) * time.Microsecond
		}
	}
	return 0
}

// Disks are the bytes that a running container has read and written.
func (n Node) Disks(v Versions, vmid uint32) (read, written uint64) {
	if v["blkio"] == 1 {
		for line := range strings.Lines(n.Read(v, vmid, "blkio", "blkio.throttle.io_service_bytes_recursive")) {
			words := strings.Fields(line) // DEVICE Read BYTES
			if len(words) < 3 {
				continue
			}
			bytes, _ := strconv.ParseUint(words[2], 10, 64)
			switch words[1] {
			case "Read":
				read += bytes
			case "Write":
				written += bytes
			}
		}
		return read, written
	}
	for word := range strings.FieldsSeq(n.Read(v, vmid, "io", "io.stat")) {
		key, text, _ := strings.Cut(word, "=")
		bytes, _ := strconv.ParseUint(text, 10, 64)
		switch key {
		case "rbytes":
			read += bytes
		case "wbytes":
			written += bytes
		}
	}
	return read, written
}

// Pressure is the directory with what the kernel says of waiting in a container.
func (n Node) Pressure(vmid uint32) string { return n.dir(nil, "", vmid) }

// Allowed are the CPUs that a running container may use.
func (n Node) Allowed(v Versions, vmid uint32) []int {
	if v["cpuset"] == 1 {
		return CPUs(n.Read(v, vmid, "cpuset", "cpuset.effective_cpus"))
	}
	return CPUs(n.Read(v, vmid, "cpuset", "cpuset.cpus.effective"))
}

// Swap is the swap space that a running container takes, in bytes.
func (n Node) Swap(v Versions, vmid uint32) int64 {
	text := n.Read(v, vmid, "memory", "memory.swap.current")
	if v["memory"] == 1 {
		_, text, _ = strings.Cut(n.Read(v, vmid, "memory", "memory.stat"), "\ntotal_swap ")
		text, _, _ = strings.Cut(text, "\n")
	}
	bytes, _ := strconv.ParseInt(text, 10, 64) // none where the kernel does not count it
	return bytes
}
