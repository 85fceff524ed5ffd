package backup

import (
	"context"
	"fmt"
	"sync"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/wait"
)

const (
	lockNoticeAfter = 5 * time.Second
	hangPoll        = time.Second
)

// A nodeLock lets one backup run work at a time on a node. A run that waits for a hung storage does not work,
// so it releases the lock. It finishes its current guest without the lock, and takes it again for the next.
type nodeLock struct {
	path    string
	timeout time.Duration
	log     *task.Log

	mu     sync.Mutex // guards unlock
	unlock func()     // nil while the lock is not held
}

// acquire takes the lock unless the run has it.
func (l *nodeLock) acquire(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unlock != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	notice := time.AfterFunc(lockNoticeAfter, func() {
		l.log.Printf("waiting for another backup on this node to end, for up to %s", l.timeout)
	})
	defer notice.Stop()
	var err error
	if l.unlock, err = host.Flock(ctx, l.path); err != nil {
		return fmt.Errorf("another backup is running on this node: %w", err)
	}
	return nil
}

func (l *nodeLock) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unlock != nil {
		l.unlock()
		l.unlock = nil
	}
}

// releaseWhileHung releases the lock whenever hung, which may be nil, returns an error, until stop is called.
func (l *nodeLock) releaseWhileHung(hung func() error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background()) // a stopped run may hang too
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for hung != nil && wait.Sleep(ctx, hangPoll) == nil {
			if hung() != nil {
				l.release()
			}
		}
	})
	return func() { cancel(); watcher.Wait() }
}
