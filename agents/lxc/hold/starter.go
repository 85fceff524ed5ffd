package hold

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"time"

	"etcpve/agents/kit/host"
)

// Starts is what the program is asked for that starts containers for a Starter.
const Starts = "start"

const (
	beginWait = time.Minute     // for the first program of a container, for each of its volumes
	linger    = 5 * time.Second // for the next start, before the program ends
)

// A result is the program's answer to the name of an order.
type result struct{ Order, Error string }

// A Starter starts containers. Starts that follow each other closely, as after a boot, share one
// process: to start that takes a third as long as liblxc needs for a container.
type Starter struct {
	Program string

	mu      sync.Mutex // guards current, and the waiting of every session
	current *session
	running sync.WaitGroup
}

// A session is one run of the program.
type session struct {
	orders  *os.File              // its input, at whose end it ends
	waiting map[string]chan error // by order
	idle    *time.Timer
}

// Start starts the container of an order, and returns when its first program runs.
func (s *Starter) Start(ctx context.Context, order string) error {
	done := make(chan error, 1)
	if err := s.send(order, done); err != nil {
		return err
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close returns when the starts that have begun are over and the program has ended.
func (s *Starter) Close() {
	s.mu.Lock()
	if s.current != nil {
		s.retire(s.current)
	}
	s.mu.Unlock()
	s.running.Wait()
}

func (s *Starter) send(order string, done chan error) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		if s.current, err = s.open(); err != nil {
			return err
		}
	}
	s.current.waiting[order] = done
	return json.NewEncoder(s.current.orders).Encode(order)
}

// open starts the program.
func (s *Starter) open() (*session, error) {
	input, orders, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	run := &session{orders: orders, waiting: map[string]chan error{}}
	run.idle = time.AfterFunc(linger, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(run.waiting) == 0 {
			s.retire(run)
		}
	})
	results, output := io.Pipe()
	s.running.Go(func() {
		defer input.Close()
		_, err := host.System{}.Run(context.Background(), host.Command{Argv: []string{s.Program, Starts, "-"}, Input: input, Output: output})
		output.CloseWithError(said(err))
	})
	s.running.Go(func() {
		defer results.Close()
		err := s.deliver(run, json.NewDecoder(results))
		s.mu.Lock()
		defer s.mu.Unlock()
		s.retire(run)
		for _, done := range run.waiting {
			done <- fmt.Errorf("%s has exited: %w", program, err)
		}
	})
	return run, nil
}

// deliver hands results to those who wait, and returns why there are no more.
func (s *Starter) deliver(run *session, results *json.Decoder) error {
	for {
		var r result
		if err := results.Decode(&r); err != nil {
			return err
		}
		var failure error
		if r.Error != "" {
			failure = errors.New(r.Error)
		}
		s.mu.Lock()
		if done, waits := run.waiting[r.Order]; waits {
			delete(run.waiting, r.Order)
			done <- failure
		}
		run.idle.Reset(linger)
		s.mu.Unlock()
	}
}

// retire lets a session end. The caller holds the lock.
func (s *Starter) retire(run *session) {
	run.idle.Stop()
	run.orders.Close()
	if s.current == run {
		s.current = nil
	}
}

// Serve is the program's side of a Starter: it starts containers until the orders end.
func Serve(ctx context.Context, orders io.Reader, results io.Writer) error {
	var mu sync.Mutex // guards results
	var starting sync.WaitGroup
	defer starting.Wait()
	for names := json.NewDecoder(orders); ; {
		var r result
		if err := names.Decode(&r.Order); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		starting.Go(func() {
			runtime.LockOSThread() // the thread and its mounts end with this goroutine
			o, err := Read(r.Order)
			// After a power cut, ext4 watches each volume for 45 s to see whether another node has it.
			ctx, cancel := context.WithTimeout(ctx, beginWait*time.Duration(1+len(o.Mounts)))
			defer cancel()
			if err == nil {
				err = o.Start(ctx)
			}
			if err != nil {
				r.Error = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			_ = json.NewEncoder(results).Encode(r) // an agent that is gone finds the container by its record
		})
	}
}
