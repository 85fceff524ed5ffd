package guestkit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"syscall"
	"time"

	"etcpve/agents/kit/host"
)

// A Phase is a moment of a guest's life at which its hookscript is run.
type Phase string

// The phases, of which only the first can keep a guest off by its failure.
const (
	PreStart  Phase = "pre-start"
	PostStart Phase = "post-start"
	PreStop   Phase = "pre-stop"
	PostStop  Phase = "post-stop"
)

// HookTimeout is how long a hookscript may take, during which nothing else is done
// with its guest.
const HookTimeout = 5 * time.Minute

// Hooks runs the hookscripts of guests. All fields but Output are required.
type Hooks struct {
	// Path finds the file of a volume ID.
	Path func(ctx context.Context, volume string) (string, error)
	Run  func(ctx context.Context, c host.Command) ([]byte, error)
	Log  *slog.Logger

	Output HookOutput
}

// Ask runs a guest's hookscript with the VMID and the phase as arguments. It is run
// as the file it is, never by a shell. A guest without one has ""; an error begins
// with the phase.
func (h Hooks) Ask(ctx context.Context, vmid uint32, script string, p Phase) error {
	if script == "" {
		return nil
	}
	path, err := h.Path(ctx, script)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, HookTimeout)
	defer cancel()
	var out lastBytes
	_, err = h.Run(ctx, host.Command{Argv: []string{path, strconv.FormatUint(uint64(vmid), 10), string(p)}, Foreign: true, Output: &out, MergeStderr: true})
	if err := h.Output.add(vmid, out); err != nil {
		h.Log.Warn("the hookscript's output cannot be added to the task log", "vmid", vmid, "err", err)
	}
	if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Stderr == "" {
		exit.Stderr = out.lastLine()
	}
	if errors.Is(err, syscall.ENOEXEC) {
		err = fmt.Errorf("%s needs a first line that names its interpreter, such as #!/bin/sh", path)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", p, err)
	}
	h.Log.Info("hookscript", "vmid", vmid, "phase", string(p), "output", string(out))
	return nil
}

// Tell runs it in a phase whose failure stops nothing.
func (h Hooks) Tell(ctx context.Context, vmid uint32, script string, p Phase) {
	if err := h.Ask(ctx, vmid, script, p); err != nil {
		h.Log.Warn("hookscript failed", "vmid", vmid, "err", err)
	}
}
