package hold

import (
	"context"
	"encoding/json"

	"etcpve/agents/kit/host"
)

// A Container is a running container as the agents reach it: through the program, since their unit
// keeps them out of its namespaces.
type Container struct{ Program, Order string }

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
