package cfstest

import (
	"context"
	"testing/synctest"
	"time"
)

// A node takes all messages that wait in one round, so its Raft is ahead of its disk when it
// looks at the second one. Messages that come one by one never show that.

// mostInBurst is fewer messages than a node lets wait.
const mostInBurst = 500

// gather keeps a message for the node's next burst.
func (w *world) gather(run *incarnation, message []byte) {
	if run.burst == nil {
		w.after(w.between(0, w.net.slow+10*time.Millisecond), func() { w.burst(run) })
	}
	if len(run.burst) < mostInBurst {
		run.burst = append(run.burst, message)
	}
}

// burst holds a node up at the first thing that it sends, until the other messages wait for it.
func (w *world) burst(run *incarnation) {
	messages := run.burst
	if run.burst = nil; run.state == dead {
		return
	}
	if len(messages) > 2 {
		w.count("messages in one round")
	}
	run.busy = make(chan struct{})
	defer close(run.busy)
	for _, m := range messages {
		_ = run.node.Step(context.Background(), m) // lost, if the node has ended
		synctest.Wait()
	}
}
