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
		text, err = host.System{}.Run(ctx, host.Command{Argv: []string{c.Program, "change", c.Order}, Stdin: text})
		err = said(err)
	}
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	return a, err
}
