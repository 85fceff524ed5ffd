package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"etcpve/agents/qemu/live/monitor"
)

// linger is for how long a Line keeps the monitor from other clients after a command.
const linger = 3 * time.Millisecond

// A Line runs commands that follow each other at once on one connection: to connect takes QEMU
// longer than most commands do. It needs no closing.
type Line struct {
	Node Node
	VMID uint32

	mu   sync.Mutex       // guards what follows
	idle *monitor.Monitor // belongs to end, unless that is stopped in time
	end  *time.Timer
}

// Command runs one QMP command.
func (l *Line) Command(ctx context.Context, command string, args map[string]any, result any) (err error) {
	m := l.take()
	if m == nil {
		if m, err = l.Node.dial(ctx, l.VMID); err != nil {
			return err
		}
	}
	err = Command(ctx, m, command, args, result)
	if _, refused := errors.AsType[*monitor.Error](err); err != nil && !refused {
		m.Close()
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle, l.end = m, time.AfterFunc(linger, func() { m.Close() })
	return err
}

// take returns the connection of the last command, nil if it is gone.
func (l *Line) take() *monitor.Monitor {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.end == nil || !l.end.Stop() {
		return nil
	}
	return l.idle
}
