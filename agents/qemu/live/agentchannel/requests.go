package agentchannel

import (
	"context"
	"errors"
	"time"

	"etcpve/agents/qemu/machine/cmdline"
)

// TrimsCopies reports whether a guest's agent setting asks for a trim after its disks were copied,
// which allocates blocks that the guest does not use.
func TrimsCopies(agent string) bool {
	o, err := cmdline.Config{"agent": agent}.Options("agent", "enabled")
	return err == nil && o.Bool("enabled", false) && o.Bool("fstrim_cloned_disks", false)
}

// refusalWait is how long a request waits for a refusal. QEMU also needs that time to pass it on:
// it may drop what it has not read from a socket that is closed.
const refusalWait = 500 * time.Millisecond

// Request sends a command without waiting for its end, such as guest-shutdown or guest-fstrim. It
// fails if no agent runs in the guest, or if the agent refuses at once.
func Request(ctx context.Context, socket, command string) error {
	c, err := Dial(ctx, socket)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.send(ctx, command, nil, refusalWait); err != nil {
		return err
	}
	if refusal, ok := errors.AsType[*Error](c.receive(command, nil)); ok {
		return refusal
	}
	return nil
}

// SyncsTime reports whether a guest's agent setting asks for its clock to be set after it was halted.
func SyncsTime(agent string) bool {
	o, err := cmdline.Config{"agent": agent}.Options("agent", "enabled")
	return err == nil && o.Bool("enabled", false) && o.Bool("sync-time-on-resume", false)
}

// SetTime sets the guest's clock to the node's. The time is given, because without one the agent reads
// the hardware clock, which it cannot do on Windows.
func SetTime(ctx context.Context, socket string) error {
	c, err := Dial(ctx, socket)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Run(ctx, "guest-set-time", map[string]any{"time": time.Now().UnixNano()}, nil)
}
