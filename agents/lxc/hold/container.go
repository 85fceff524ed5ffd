package hold

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/kit/host"
)

// A Container is a running container as the agents reach it: through the program, since their unit
// keeps them out of its namespaces.
type Container struct{ Program, Order string }

// freezeWait limits a freeze: a process that waits for FUSE or NFS may never stop.
const freezeWait = 30 * time.Second

// Freeze stops all processes of the container, or leaves all of them running.
func (c Container) Freeze(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, freezeWait)
	defer cancel()
	if _, err := c.ask(limited, "freeze", nil); err != nil {
		return errors.Join(fmt.Errorf("freeze: %w", err), c.Thaw(context.WithoutCancel(ctx)))
	}
	return nil
}

// Thaw lets the processes go on.
func (c Container) Thaw(ctx context.Context) error {
	_, err := c.ask(ctx, "thaw", nil)
	return err
}

// Do has a change carried out.
func (c Container) Do(ctx context.Context, change Change) (a Answer, err error) {
	text, err := json.Marshal(change)
	if err == nil {
		text, err = c.ask(ctx, "change", text)
	}
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	return a, err
}

func (c Container) ask(ctx context.Context, what string, input []byte) ([]byte, error) {
	out, err := host.System{}.Run(ctx, host.Command{Argv: []string{c.Program, what, c.Order}, Stdin: input})
	return out, said(err)
}
