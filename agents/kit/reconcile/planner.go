package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"etcpve/agents/kit/wait"
)

// A Planner tells what it would do if files had other contents; see Loop.PlanFiles.
type Planner interface {
	PlanFiles(ctx context.Context, files map[string][]byte) ([]KeyPlan, error)
}

// PlanTimeout is how long AskForPlan waits for an agent.
const PlanTimeout = planWorkTimeout + 5*time.Second

// planWorkTimeout is how long an agent may look at its keys. It reports the remaining ones as unknown.
const planWorkTimeout = 15 * time.Second

// ErrNotRunning is returned by AskForPlan if no agent listens on the socket.
var ErrNotRunning = errors.New("the agent is not running")

type planRequest struct{ Files map[string][]byte }

type planResponse struct {
	Plans []KeyPlan
	Error string
}

// inSocketDir calls use with a short name of a socket, because that of the kernel holds only 108 bytes.
func inSocketDir(socket string, use func(address string) error) error {
	dir, err := os.Open(filepath.Dir(socket))
	if err != nil {
		return err
	}
	defer dir.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(socket)))
}

// ListenForPlans creates the socket of an agent, in place of one that an earlier agent has left.
func ListenForPlans(socket string) (l *net.UnixListener, err error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o700); err != nil {
		return nil, err
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	err = inSocketDir(socket, func(address string) (err error) {
		if l, err = net.ListenUnix("unix", &net.UnixAddr{Name: address}); err == nil {
			l.SetUnlinkOnClose(false) // by then the address names another directory
		}
		return err
	})
	return l, err
}

// acceptPause is the wait after a failed accept, such as for lack of file descriptors.
const acceptPause = time.Second

// ServePlans answers other processes' requests for the agent's plan until ctx ends, and closes l.
// It never applies a plan.
func ServePlans(ctx context.Context, l net.Listener, p Planner) {
	var answering sync.WaitGroup
	defer answering.Wait()
	context.AfterFunc(ctx, func() { l.Close() })
	for ctx.Err() == nil {
		conn, err := l.Accept()
		if err == nil {
			answering.Go(func() { answerPlan(ctx, conn, p) })
			continue
		}
		wait.Pause(ctx, acceptPause)
	}
}

func answerPlan(ctx context.Context, conn net.Conn, p Planner) {
	ctx, cancel := context.WithTimeout(ctx, PlanTimeout)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	var asked planRequest
	if json.NewDecoder(conn).Decode(&asked) != nil {
		return
	}
	work, stop := context.WithTimeout(ctx, planWorkTimeout)
	defer stop()
	plans, err := p.PlanFiles(work, asked.Files)
	r := planResponse{Plans: plans}
	if err != nil {
		r.Error = err.Error()
	}
	_ = json.NewEncoder(conn).Encode(r) // the caller notices a lost response
}

// AskForPlan returns the plans of the agent that listens on a socket.
func AskForPlan(ctx context.Context, socket string, files map[string][]byte) ([]KeyPlan, error) {
	ctx, cancel := context.WithTimeout(ctx, PlanTimeout)
	defer cancel()
	var conn net.Conn
	err := inSocketDir(socket, func(address string) (err error) {
		conn, err = (&net.Dialer{}).DialContext(ctx, "unix", address)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, ErrNotRunning
	}
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	var r planResponse
	if err = json.NewEncoder(conn).Encode(planRequest{files}); err == nil {
		err = json.NewDecoder(conn).Decode(&r)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, errors.New("the agent did not answer in time")
	case err != nil:
		return nil, fmt.Errorf("the agent did not answer: %w", err)
	case r.Error != "":
		return nil, errors.New(r.Error)
	}
	return r.Plans, nil
}
