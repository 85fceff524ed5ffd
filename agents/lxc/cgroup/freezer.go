package cgroup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"etcpve/agents/kit/wait"
)

const (
	// freezeWait limits a freeze: a process that waits for FUSE or NFS may never stop.
	freezeWait = 30 * time.Second
	freezePoll = 50 * time.Millisecond // at most

	// freezeRound is after how long a freeze of version 1 is begun anew. There, a process may
	// wait for good for one that is frozen already, as the parent does in vfork.
	freezeRound = 250 * time.Millisecond
)

// Frozen reports whether a container stands still, or is about to.
func (n Node) Frozen(v Versions, vmid uint32) bool {
	if v["freezer"] == 1 {
		state := n.Read(v, vmid, "freezer", "freezer.state")
		return state == "FROZEN" || state == "FREEZING"
	}
	return n.Read(v, vmid, "freezer", "cgroup.freeze") == "1"
}

// Still reports whether the last process of a container has stopped.
func (n Node) Still(v Versions, vmid uint32) bool {
	if v["freezer"] == 1 {
		return n.Read(v, vmid, "freezer", "freezer.state") == "FROZEN"
	}
	return strings.Contains(n.Read(v, vmid, "freezer", "cgroup.events"), "frozen 1")
}

// Freeze stops all processes of a container, or leaves all of them running. It is not left to
// liblxc, whose binding thaws no container that is only half frozen.
func (n Node) Freeze(ctx context.Context, v Versions, vmid uint32) error {
	ctx, cancel := context.WithTimeout(ctx, freezeWait)
	defer cancel()
	frozen := File{"freezer", "cgroup.freeze", "1"}
	if v["freezer"] == 1 {
		frozen = File{"freezer", "freezer.state", "FROZEN"}
	}
	for began, pauses := time.Now(), wait.Doubling(time.Millisecond, freezePoll); ; {
		if err := n.put(v, vmid, []File{frozen}); err != nil {
			return fmt.Errorf("freeze: %w", err)
		}
		if n.Still(v, vmid) {
			return nil
		}
		if v["freezer"] == 1 && time.Since(began) > freezeRound {
			began = time.Now()
			_ = n.Thaw(v, vmid) // the next write has the same error
		}
		if pauses.Sleep(ctx) != nil {
			return errors.Join(fmt.Errorf("cannot freeze the container: a process does not stop: %w", ctx.Err()), n.Thaw(v, vmid))
		}
	}
}

// Thaw lets the processes of a container go on, however far a freeze has come.
func (n Node) Thaw(v Versions, vmid uint32) error {
	if v["freezer"] == 1 {
		return n.put(v, vmid, []File{{"freezer", "freezer.state", "THAWED"}})
	}
	return n.put(v, vmid, []File{{"freezer", "cgroup.freeze", "0"}})
}

// LetDie thaws a container that was killed: the freezer of version 1 holds SIGKILL back too.
func (n Node) LetDie(vmid uint32) {
	_ = n.Thaw(Versions{"freezer": 1}, vmid) // most nodes have no such group
}
