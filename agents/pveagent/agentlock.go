package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/host"
)

// dyingPatience is how long agents wait for those before them. A process that was killed
// keeps its locks and ports until its last thread has come back from the kernel.
const dyingPatience = 20 * time.Second

// lockAgents makes this process the only one that runs the named agents on its node, until release is
// called. Two would start the same guests, and take each other's sockets.
func (p env) lockAgents(ctx context.Context, names []string) (release func(), err error) {
	var held []func()
	release = func() {
		for _, unlock := range held {
			unlock()
		}
	}
	dir := filepath.Join(p.ownRun(), "agents")
	for _, name := range names {
		unlock, err := lockIn(ctx, dir, p.Node+"."+name)
		switch {
		case errors.Is(err, fs.ErrPermission):
			return release, nil // a user who tries agents on a directory disturbs none of root's
		case errors.Is(err, host.ErrLocked):
			release()
			return nil, fmt.Errorf("%s: another pveagent process is already running this agent on node %s", name, p.Node)
		case err != nil:
			release()
			return nil, err
		}
		held = append(held, unlock)
	}
	return release, nil
}

// lockIn takes the lock of a file in a directory that may be missing.
func lockIn(ctx context.Context, dir, name string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	return host.Flock(ctx, filepath.Join(dir, name))
}
