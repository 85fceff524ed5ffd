package agentchannel

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/machine/cmdline"
)

// Enabled reports whether a guest has an agent, by its setting.
func Enabled(agent string) bool {
	o, err := cmdline.Config{"agent": agent}.Options("agent", "enabled")
	return err == nil && o.Bool("enabled", false)
}

// Freezes reports whether a guest's file systems are to be frozen for a copy of
// its disks: it has an agent, and the setting does not forbid it.
func Freezes(agent string) bool {
	if !Enabled(agent) {
		return false
	}
	o, _ := cmdline.Config{"agent": agent}.Options("agent", "enabled") // it could be read
	for _, name := range []string{"freeze-fs", "freeze-fs-on-backup", "guest-fsfreeze"} {
		if o[name] != "" {
			return o.Bool(name, true)
		}
	}
	return true
}

// frozenSuffix ends the name of a file beside the socket. It says that the agent was asked to
// freeze, also to a process that did not ask.
const frozenSuffix = ".frozen"

// thawWait is how long a thaw waits for an agent that is still freezing, or being restarted.
const thawWait = 3 * time.Minute

// Freeze stops all writing to the guest's file systems. Thaw follows it, also after an error.
func Freeze(ctx context.Context, socket string) error {
	c, err := Dial(ctx, socket)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := os.WriteFile(socket+frozenSuffix, nil, 0o600); err != nil {
		return err
	}
	return c.Run(ctx, "guest-fsfreeze-freeze", nil, nil)
}

// Thaw lets the guest write again. An agent that was asked to freeze and does not answer is
// waited for, as long as its guest runs.
func Thaw(ctx context.Context, socket string, running func() bool) error {
	if _, err := os.Stat(socket + frozenSuffix); err != nil {
		if err := thaw(ctx, socket); !errors.Is(err, ErrAbsent) {
			return err
		}
		return nil
	}
	defer os.Remove(socket + frozenSuffix)
	ctx, cancel := context.WithTimeout(ctx, thawWait)
	defer cancel()
	for running() {
		err := thaw(ctx, socket)
		if _, refused := errors.AsType[*Error](err); err == nil || refused {
			return err
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%w: the guest may still be frozen: run 'qm guest cmd VMID fsfreeze-thaw' when its agent answers", err)
		}
	}
	return nil
}

func thaw(ctx context.Context, socket string) error {
	c, err := Dial(ctx, socket)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Run(ctx, "guest-fsfreeze-thaw", nil, nil)
}
