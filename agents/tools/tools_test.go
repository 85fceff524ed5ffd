package tools

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// face is a tool for lamps, whose methods say what they were asked.
func face() Face {
	echo := func(_ context.Context, c *method.Call) (any, error) {
		c.Warnf("as %s", c.Caller)
		return method.Record{"said": fmt.Sprint(c.Values, " ", c.Names())}, nil
	}
	return Face{Name: "lamp", Summary: "control lamps", Node: "n1",
		Methods: method.Table(schema.Keys{"id": schema.Integer().Min(1).Must()}, []method.Method{
			{At: "GET /nodes/{node}/lamps", Tool: "lamp list", Text: "List lamps.", Columns: "id watt", Do: func(context.Context, *method.Call) (any, error) {
				return []method.Record{{"id": "b", "watt": int64(7)}, {"id": "a", "watt": int64(60), "more": 1}}, nil
			}},
			{At: "PUT /nodes/{node}/lamps/{id}", Tool: "lamp set <id>", Text: "Set a lamp.", Do: echo, Columns: "said", Keys: schema.Keys{
				"on": schema.Bool(), "colour": schema.Choice("red", "blue"), "wall": schema.Bool()}},
			{At: "DELETE /nodes/{node}/lamps/{id}", Tool: "lamp remove <id>", Text: "Remove a lamp.", Do: func(context.Context, *method.Call) (any, error) {
				return nil, method.BadParameter(map[string]string{"id": "it is fixed"})
			}},
			{At: "GET /nodes/{node}/lamps/{id}", Tool: "lamp show <id>", Text: "Show a lamp.", Do: func(context.Context, *method.Call) (any, error) {
				return method.Record{"watt": 7}, nil
			}},
			{At: "GET /other", Tool: "torch list", Text: "No lamp.", Do: echo},
		}...),
		Aliases: map[string]string{"ls": "list"},
		Ways: map[string]Way{
			"show":    {Print: func(c *cli.Call, _ any) error { return c.Say("it shines") }},
			"set":     {Set: schema.Values{"wall": "0"}},
			"hang":    {Of: "set", Text: "Hang a lamp.", Set: schema.Values{"wall": "1"}, Print: func(c *cli.Call, answer any) error { return errors.New("dark") }},
			"sort up": {Of: "list", Text: "Sort lamps.", Print: func(c *cli.Call, answer any) error { return Print(c, []string{"id"}, answer) }},
		}}
}

func TestCommandsAreReadOffMethods(t *testing.T) {
	for line, want := range map[string]string{
		"list --noborder":                              "id watt\nb     7\na    60\n0",
		"ls --output-format json":                      `[{"id":"b","watt":7},{"id":"a","more":1,"watt":60}]` + "\n0",
		"sort up --noborder --noheader":                "b\na\n0",
		"set 3 --on --colour red --quiet":              "as root@pam\n0",
		"set 3 --on --colour red --output-format json": `{"said":"map[colour:red id:3 node:n1 on:1 wall:0] [on colour id node wall]"}` + "\nas root@pam\n0",
		"show 3":                      "it shines\n0",
		"show 3 --output-format json": `{"watt":7}` + "\n0",
		"set 0":                       "400 Parameter verification failed.\nid: value must have a minimum value of 1\nlamp set <id> [OPTIONS]\n255",
		"set 3 --wall 1":              "Unknown option: wall\n400 unable to parse option\nlamp set <id> [OPTIONS]\n255",
		"set 3 --node n2":             "Unknown option: node\n400 unable to parse option\nlamp set <id> [OPTIONS]\n255",
		"hang 3":                      "as root@pam\ndark\n255",
		"remove 3":                    "400 Parameter verification failed.\nid: it is fixed\nlamp remove <id>\n255",
		"help hang":                   "USAGE: lamp hang <id> [OPTIONS]\n\n  Hang a lamp.\n",
		"torch":                       "ERROR: unknown command 'lamp torch'\n",
	} {
		var out, err strings.Builder
		code := face().Tool().Run(t.Context(), strings.Fields(line), nil, &out, &err)
		if got := fmt.Sprint(out.String(), err.String(), code); got != want && !(strings.HasSuffix(want, "\n") && strings.HasPrefix(got, want)) {
			t.Errorf("%s\n got %q\nwant %q", line, got, want)
		}
	}
}
