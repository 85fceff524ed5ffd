package methods

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// A command is one call of a batch.
type command struct {
	Path, Method string
	Args         map[string]any
}

// batch is the method that uses others.
func (d domain) batch() []method.Method {
	return []method.Method{{At: "POST /nodes/{node}/execute", Text: "Run several API calls on a node, one after the other.", OnNode: true, For: method.Root, Do: d.execute,
		Keys: schema.Keys{"commands": schema.Named("pve-command-batch").Must().Help(`A JSON list of {"path": …, "method": …, "args": {…}}.`)}}}
}

// execute goes on after a failure, and says of each how it went.
func (d domain) execute(ctx context.Context, c *method.Call) (any, error) {
	var commands []command
	decoder := json.NewDecoder(strings.NewReader(c.Values["commands"]))
	decoder.UseNumber() // a float would print VMID 1000000 as 1e+06
	if err := decoder.Decode(&commands); err != nil {
		return nil, method.BadParameter(map[string]string{"commands": err.Error()})
	}
	answers := []method.Record{}
	for _, one := range commands {
		path := "/" + strings.TrimPrefix(one.Path, "/")
		if !strings.HasPrefix(path, "/nodes/") { // as a path of this node
			path = "/nodes/" + d.Node + path
		}
		values := schema.Values{}
		for key, value := range one.Args {
			values[key] = fmt.Sprint(value)
		}
		data, err := d.Use(ctx, strings.ToUpper(one.Method), path, &method.Call{Caller: c.Caller, Rights: c.Rights, Values: values})
		r := method.Record{"status": http.StatusOK, "data": method.Data(data)}
		if err != nil {
			r = method.Record{"status": http.StatusInternalServerError, "message": err.Error()}
			if refusal, ok := errors.AsType[*method.Refusal](err); ok {
				r["status"] = refusal.Status
			}
		}
		answers = append(answers, r)
	}
	return answers, nil
}
