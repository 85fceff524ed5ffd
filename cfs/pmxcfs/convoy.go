package main

import (
	"context"
	"sync"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/mount"
	"etcpve/cfs/tree"
)

const (
	// convoyWait is for how long a save waits for others, and for how long writers are
	// expected back after the last was answered.
	convoyWait = 5 * time.Millisecond
	// convoyMost is how many saves wait for each other at most.
	convoyMost = 8
)

// A convoy is group commit: where several programs keep saving at once, their saves wait for
// each other and share one message and one sync on each node. One or two writers never wait.
type convoy struct {
	mount.Proposer

	mu       sync.Mutex // guards what follows
	underWay int        // saves that have no answer yet, waiting or not
	writers  int        // the most that were under way of late
	answered time.Time  // when the last one was
	waiting  int
	leave    chan struct{} // closed for those that wait
	timer    *time.Timer
}

// Propose implements mount.Proposer.
func (c *convoy) Propose(ctx context.Context, change *command.Command) (tree.Result, error) {
	if leave := c.join(); leave != nil {
		<-leave // within convoyWait
	}
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.underWay--
		c.answered = time.Now()
	}()
	return c.Proposer.Propose(ctx, change)
}

// join counts a save, and returns what it has to wait for, if anything.
func (c *convoy) join() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.underWay == 0 && time.Since(c.answered) > convoyWait {
		c.writers = 0
	}
	c.underWay++
	c.waiting++
	c.writers = max(c.writers, c.underWay)
	// The last quarter is not waited for: it begins the next convoy while this one travels.
	if c.waiting >= min(convoyMost, c.writers*3/4) {
		c.depart()
		return nil
	}
	if c.leave != nil {
		return c.leave
	}
	c.leave = make(chan struct{})
	c.timer = time.AfterFunc(convoyWait, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.writers = c.underWay // the others have stopped
		c.depart()
	})
	return c.leave
}

// depart lets all go that wait. The caller holds the lock.
func (c *convoy) depart() {
	if c.waiting = 0; c.leave != nil {
		c.timer.Stop()
		close(c.leave)
		c.leave = nil
	}
}
