package storagetest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/fixtures/guardian"
)

// A neighbour is another guest on the storage, whose QEMU keeps writing to the first MiB of its disk.
type neighbour struct {
	volume string
	// stop checks that the disk has each acknowledged write, and returns how many writes have failed.
	stop func() (failures int)
}

const neighbourBlocks, neighbourBlock = 16, 64 << 10

func (s scene) startNeighbour() neighbour {
	made, err := s.storages.Alloc(s.Context(), subject, storage.Request{VMID: 200, Bytes: 4 << 20})
	s.must(err)
	options := s.imageOpts(made.String())
	qemu := exec.CommandContext(s.Context(), "qemu-io", "-t", "directsync", "--image-opts", options)
	commands, err := qemu.StdinPipe()
	s.must(err)
	out, err := qemu.StdoutPipe()
	s.must(err)
	guardian.StartChild(s.T, qemu)
	answers, patterns, failures := bufio.NewReader(out), map[int]int{}, 0
	write := func(n int) {
		offset := n % neighbourBlocks * neighbourBlock
		if patterns[offset] = n%255 + 1; !writeBlock(commands, answers, patterns[offset], offset) {
			delete(patterns, offset)
			failures++
		}
	}
	write(0)
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan error, 1)
	go func() {
		n := 1
		for ; wait.Sleep(ctx, 200*time.Millisecond) == nil; n++ {
			write(n)
		}
		write(n)
		commands.Close()
		ended <- qemu.Wait()
	}()
	return neighbour{made.String(), func() int {
		s.Helper()
		cancel()
		if err := <-ended; !qemu.ProcessState.Exited() { // else it has the status of the writes
			s.Errorf("the neighbour was killed: %v", err)
		}
		argv := []string{"qemu-io", "-r", "-t", "none", "--image-opts", options}
		for offset, pattern := range patterns {
			argv = append(argv, "-c", fmt.Sprintf("read -q -P %d %d %d", pattern, offset, neighbourBlock))
		}
		if out, err := (host.System{}).Run(s.Context(), host.Command{Argv: argv}); err != nil || len(patterns) == 0 {
			s.Errorf("the neighbour has lost some of %d acknowledged writes: %v: %s", len(patterns), err, out)
		}
		return failures
	}}
}

// writeBlock reports whether qemu-io has acknowledged a write.
func writeBlock(commands io.Writer, answers *bufio.Reader, pattern, offset int) bool {
	_, err := fmt.Fprintf(commands, "write -P %d %d %d\n", pattern, offset, neighbourBlock)
	for line := ""; err == nil && !strings.Contains(line, "failed"); line, err = answers.ReadString('\n') {
		if strings.Contains(line, " ops; ") {
			return true
		}
	}
	return false
}
