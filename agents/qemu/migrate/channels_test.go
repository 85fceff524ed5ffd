package migrate

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/qemu/verbs"
)

// The part of a guest's memory that its firmware leaves alone.
const patternAt, patternSize = 4 << 20, 24 << 20

// monitor runs a command of the human monitor.
func (c *cluster) monitor(i int, format string, args ...any) (answer string) {
	c.Helper()
	c.must(c.place(i).Command(c.Context(), 100, "human-monitor-command", map[string]any{"command-line": fmt.Sprintf(format, args...)}, &answer))
	return answer
}

// fillMemory writes random bytes into the memory of the VM, and returns them.
func (c *cluster) fillMemory(i int) []byte {
	c.Helper()
	words := strings.Fields(c.monitor(i, "gpa2hva %d", patternAt))
	address, err := strconv.ParseInt(words[len(words)-1], 0, 64)
	c.must(err)
	process, _, err := c.place(i).Process(100)
	c.must(err)
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", process.PID), os.O_WRONLY, 0)
	if os.IsPermission(err) {
		c.Skip("writing to the memory of QEMU needs root")
	}
	c.must(err)
	defer memory.Close()
	pattern := make([]byte, patternSize)
	rand.Read(pattern)
	_, err = memory.WriteAt(pattern, address)
	c.must(err)
	return pattern
}

func (c *cluster) hasPattern(i int, pattern []byte) {
	c.Helper()
	if !bytes.Equal(c.memory(i)[patternAt:][:patternSize], pattern) {
		c.Errorf("n%d: the guest's memory has changed", i)
	}
}

// withCores restarts the agents of a node as if it had a number of cores.
func (c *cluster) withCores(i, cores int) {
	c.Helper()
	c.halt(i, syscall.SIGTERM)
	c.spawn(i, fmt.Sprint("GOMAXPROCS=", cores), anyMultifdEnv+"=1")
}

// cutConnection breaks one TCP connection of a node's agents that has sent a MiB, if there is one.
func (c *cluster) cutConnection(i int) bool {
	c.Helper()
	pid := c.agents[i].Process.Pid
	process, err := unix.PidfdOpen(pid, 0)
	c.must(err)
	defer unix.Close(process)
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	c.must(err)
	for _, f := range files {
		number, _ := strconv.Atoi(f.Name()) // each is one
		socket, err := unix.PidfdGetfd(process, number, 0)
		if err != nil { // it was closed meanwhile
			continue
		}
		info, err := unix.GetsockoptTCPInfo(socket, unix.IPPROTO_TCP, unix.TCP_INFO)
		isCut := err == nil && info.Bytes_acked > 1<<20 && unix.Shutdown(socket, unix.SHUT_RDWR) == nil
		unix.Close(socket)
		if isCut {
			return true
		}
	}
	return false
}

// failMigration cuts one connection while the filled memory of the VM leaves a node, and wants an error.
func (c *cluster) failMigration(from int, want string, params ...string) {
	c.Helper()
	ended := make(chan error, 1)
	go func() {
		_, err := c.task(from, Migrate, append(params, "target", fmt.Sprint("n", 3-from), "online", "1", "bwlimit", "4096")...)
		ended <- err
	}()
	c.until("a connection with memory", func() bool {
		var p struct{ Status string }
		return c.place(from).Command(c.Context(), 100, "query-migrate", nil, &p) == nil && p.Status == "active" && c.cutConnection(from)
	})
	if err := <-ended; err == nil || !strings.Contains(err.Error(), want) {
		c.Fatalf("got %v, want %q", err, want)
	}
	c.here(from)
	c.status(from, "running")
	c.status(3-from, "stopped")
}

// connectionSizes returns the bytes on each connection of a migration, the fewest first.
func (c *cluster) connectionSizes(log string) (sizes []int) {
	c.Helper()
	found := regexp.MustCompile(`on each connection: \[(.*)\]`).FindStringSubmatch(log)
	if found == nil {
		c.Fatalf("the log names no connections:\n%s", log)
	}
	for field := range strings.FieldsSeq(found[1]) {
		size, err := strconv.Atoi(field)
		c.must(err)
		sizes = append(sizes, size)
	}
	return sizes
}

func TestMemoryMovesOverSeveralConnections(t *testing.T) {
	c := newCluster(t)
	c.withCores(1, 16)
	c.withCores(2, 8)
	c.vm("scsi0: " + c.volume("shared", "qcow2", "one"))
	c.do(1, verbs.Start)
	pattern := c.fillMemory(1)

	c.failMigration(1, "for the VM state")
	c.hasPattern(1, pattern)

	const limit = 8 << 20 // bytes a second; four connections with that each would need less than a second
	began := time.Now()
	log, err := c.task(1, Migrate, "target", "n2", "online", "1", "bwlimit", fmt.Sprint(limit>>10))
	c.must(err)
	if took, least := time.Since(began), time.Second*patternSize/limit*3/4; took < least { // a busy machine only adds to it
		t.Errorf("the migration took %v, but the limit allows no less than %v", took, least)
	}
	if sizes := c.connectionSizes(log); len(sizes) != 5 || sizes[1] < patternSize/16 {
		t.Errorf("bytes on each connection: %d, want four that share the memory, and one more", sizes)
	}
	c.status(2, "running")
	c.hasPattern(2, pattern)

	// A snapshot, and a migration to a node with one core, are one stream.
	c.do(2, verbs.Snapshot, "snapname", "after", "vmstate", "1")
	c.status(2, "running")
	c.fillMemory(2)
	c.do(2, verbs.Rollback, "snapname", "after")
	c.withCores(1, 1)
	log, err = c.task(2, Migrate, "target", "n1", "online", "1")
	c.must(err)
	if sizes := c.connectionSizes(log); len(sizes) != 1 {
		t.Errorf("bytes on each connection to a node with one core: %d, want one", sizes)
	}
	c.hasPattern(1, pattern)
}
