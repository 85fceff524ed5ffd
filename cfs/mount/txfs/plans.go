package txfs

import (
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	planTimeout = 30 * time.Second
	// requestBeat is after how long a read of .requests returns an empty line, because its program
	// cannot take back a read that waits.
	requestBeat = time.Second
)

// plans passes the reads of .plan on to the agent that has .requests open.
type plans struct {
	requests chan string
	agents   atomic.Int64
	serial   atomic.Uint64
	waiting  sync.Map // serial to a channel with room for the answer
}

// ask returns the plan of a transaction. If no agent answers, the text says so.
func (p *plans) ask(cancel <-chan struct{}, name string) ([]byte, error) {
	if p.agents.Load() == 0 {
		return []byte("unknown: pveagent is not running on this node\n"), nil
	}
	serial, answer := strconv.FormatUint(p.serial.Add(1), 10), make(chan []byte, 1)
	p.waiting.Store(serial, answer)
	defer p.waiting.Delete(serial)
	timeout := time.After(planTimeout)
	for requests := p.requests; ; {
		select {
		case requests <- name + " " + serial + "\n":
			requests = nil
		case plan := <-answer:
			return plan, nil
		case <-timeout:
			return []byte("unknown: pveagent has not answered within " + planTimeout.String() + "\n"), nil
		case <-cancel:
			return nil, syscall.EINTR
		}
	}
}

func (p *plans) openRequests() *handle {
	p.agents.Add(1)
	return &handle{flags: fuse.FOPEN_STREAM | fuse.FOPEN_NONSEEKABLE, close: func() { p.agents.Add(-1) },
		read: func(cancel <-chan struct{}, _ uint64, size int) ([]byte, error) {
			select {
			case line := <-p.requests:
				return []byte(line[:min(size, len(line))]), nil
			case <-time.After(requestBeat):
				return []byte("\n"), nil
			case <-cancel:
				return nil, syscall.EINTR
			}
		}}
}

// openAnswer opens the file whose content is the answer to a request once it is closed.
func (p *plans) openAnswer(serial string) *handle {
	b := &buffer{}
	return &handle{
		write: func(in *fuse.WriteIn, chunk []byte) error {
			_, err := b.write(in.Offset, chunk)
			return err
		},
		close: func() {
			if answer, ok := p.waiting.LoadAndDelete(serial); ok {
				plan := b.get()
				if len(plan) == 0 {
					plan = []byte("unknown: pveagent exited before it answered\n")
				}
				answer.(chan []byte) <- plan
			}
		},
	}
}
