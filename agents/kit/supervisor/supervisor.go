// Package supervisor keeps child processes running: it restarts one that ends or hangs, and stops
// them in order.
//
// A child reports to the supervisor as it would to systemd, by the protocol of sd_notify(3), so the
// same process can also be a unit of its own. Children end when the supervisor is killed.
package supervisor

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"

	"etcpve/agents/kit/wait"
)

const (
	// defaultHangTimeout is how long a child may send no heartbeat.
	defaultHangTimeout = 30 * time.Second
	// checksPerTimeout is how often in that time the supervisor looks. It counts its looks and not
	// the time, so a pause of the whole machine kills nobody.
	checksPerTimeout = 10
	// exitTimeout is how long a child may take to exit once it has been told to at once.
	exitTimeout = 5 * time.Second

	// The delay before a restart doubles, until a child has run for longer than maxDelay.
	firstDelay = 100 * time.Millisecond
	maxDelay   = 15 * time.Second
)

// A Child is a process to keep running.
type Child struct {
	Name string
	Argv []string

	// StopsFirst says that it needs the others until it has ended.
	StopsFirst bool
	// MayStay says that it decides itself whether it is safe to end: it gets SIGTERM and not SIGKILL
	// when the supervisor dies, and is not waited for long.
	MayStay bool

	HangTimeout time.Duration // default 30 s
}

// A Group is a set of running children.
type Group struct {
	first, rest stage
}

// A stage is the children that are stopped together.
type stage struct {
	stop    chan struct{}
	running sync.WaitGroup
}

// Start starts the children, and returns when each is ready or has failed once, or when ctx ends.
func Start(ctx context.Context, children []Child, log *slog.Logger) *Group {
	g := &Group{first: stage{stop: make(chan struct{})}, rest: stage{stop: make(chan struct{})}}
	started := make(chan struct{}, len(children))
	for _, c := range children {
		s := &g.rest
		if c.StopsFirst {
			s = &g.first
		}
		tell := sync.OnceFunc(func() { started <- struct{}{} })
		s.running.Go(func() { c.keepRunning(s.stop, tell, log.With("process", c.Name)) })
	}
	for range children {
		select {
		case <-started:
		case <-ctx.Done():
		}
	}
	return g
}

// Stop sends the children SIGTERM and waits for them. One that still sends heartbeats may take as
// long as it needs.
func (g *Group) Stop() {
	for _, s := range []*stage{&g.first, &g.rest} {
		close(s.stop)
		s.running.Wait()
	}
}

func (c Child) keepRunning(stop <-chan struct{}, started func(), log *slog.Logger) {
	// The kernel sends the death signal when the thread ends that has started the child.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for delays := wait.Doubling(firstDelay, maxDelay); ; {
		began := time.Now()
		err := c.run(stop, started, log)
		started()
		select {
		case <-stop:
			if err != nil {
				log.Warn("process did not end cleanly", "err", err)
			}
			return
		default:
		}
		delay := delays.NextAfterRun(time.Since(began))
		log.Error("process ended unexpectedly and is restarted", "err", err, "delay", delay)
		select {
		case <-stop:
			return
		case <-time.After(delay):
		}
	}
}

// run runs the child once, and returns how it has ended.
func (c Child) run(stop <-chan struct{}, ready func(), log *slog.Logger) error {
	address := &net.UnixAddr{Net: "unixgram", Name: "@pveagent-" + rand.Text()}
	socket, err := net.ListenUnixgram(address.Net, address)
	if err != nil {
		return err
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	defer socket.Close()
	heartbeats := make(chan struct{}, 1)
	reading.Go(func() { receive(socket, ready, heartbeats) })

	c.HangTimeout = cmp.Or(c.HangTimeout, defaultHangTimeout)
	cmd := exec.Command(c.Argv[0], c.Argv[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), socketVariable+"="+address.Name, fmt.Sprint(timeoutVariable, "=", c.HangTimeout.Microseconds()))
	// In a group of its own, Ctrl-C reaches only the supervisor, which keeps the order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if c.MayStay {
		cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	log.Debug("process started", "pid", cmd.Process.Pid)
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }() // it outlasts run only for a child that stays or cannot be killed
	return c.watch(cmd.Process, exited, heartbeats, stop)
}

// receive reads a child's messages until the socket is closed. Each counts as a heartbeat.
func receive(socket *net.UnixConn, ready func(), heartbeats chan<- struct{}) {
	message := make([]byte, 64)
	for {
		n, err := socket.Read(message)
		if err != nil {
			return
		}
		if string(message[:n]) == readyMessage {
			ready()
		}
		select {
		case heartbeats <- struct{}{}:
		default:
		}
	}
}

func (c Child) watch(p *os.Process, exited <-chan error, heartbeats, stop <-chan struct{}) error {
	check := time.NewTicker(c.HangTimeout / checksPerTimeout)
	defer check.Stop()
	var giveUp <-chan time.Time
	for silent := 0; silent < checksPerTimeout; {
		select {
		case err := <-exited:
			return err
		case <-heartbeats:
			silent = 0
		case <-check.C:
			silent++
		case <-stop:
			stop = nil
			_ = p.Signal(syscall.SIGTERM) // it may just have ended
			if c.MayStay {
				giveUp = time.After(exitTimeout)
			}
		case <-giveUp:
			return errors.New("it keeps running")
		}
	}
	return errors.Join(fmt.Errorf("no heartbeat for %s", c.HangTimeout), abort(p, exited))
}

// abort ends a hung process. SIGABRT makes a Go program print its stacks first.
func abort(p *os.Process, exited <-chan error) error {
	for _, signal := range []syscall.Signal{syscall.SIGABRT, syscall.SIGKILL} {
		_, _ = p.Signal(signal), p.Signal(syscall.SIGCONT) // it may just have ended
		select {
		case <-exited:
			return nil
		case <-time.After(exitTimeout):
		}
	}
	return errors.New("it is blocked in the kernel and cannot be killed")
}
