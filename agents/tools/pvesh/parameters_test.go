package pvesh

import (
	"context"
	"encoding/json"
	"maps"
	"net/url"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// everyKind has a parameter of each kind.
var everyKind = schema.Keys{
	"text":    schema.Text(),
	"bool":    schema.Bool(),
	"integer": schema.Integer().Max(10),
	"number":  schema.Number(),
	"choice":  schema.Choice("red", "green"),
	"nested":  schema.Nested(schema.Keys{"size": schema.Integer(), "name": schema.Text()}),
	"list":    schema.Named("pve-vmid-list"),
	"words":   {Type: "array", Items: schema.Text(), Optional: true},
	"vmids":   {Type: "array", Items: schema.Named("pve-vmid"), Optional: true},
	"records": {Type: "array", Items: schema.Nested(schema.Keys{"size": schema.Integer(), "name": schema.Text()}), Optional: true},
	"delete":  schema.KeysToDelete(),
}

// echoParameters answers with the value and the items of each parameter.
func echoParameters(_ context.Context, c *method.Call) (any, error) {
	seen := method.Record{}
	for name, value := range c.Values {
		if name != "node" {
			seen[name] = append([]string{value}, c.Parts(name)...)
		}
	}
	return seen, nil
}

// A client calls the method with parameters, and returns its answer as JSON, or that it was refused.
type client func(form url.Values) (answer string, isRefused bool)

func shellClient(t *testing.T, tool *cli.Tool, words ...string) client {
	return func(form url.Values) (string, bool) {
		args := words
		for name, values := range form {
			for _, value := range values {
				args = append(args, "--"+name, value)
			}
		}
		var out, errors strings.Builder
		status := tool.Run(t.Context(), args, nil, &out, &errors)
		return strings.TrimSpace(out.String() + errors.String()), status != 0
	}
}

func httpClient(t *testing.T, server *resttest.Server, contentType string, encode func(url.Values) string) client {
	return func(form url.Values) (string, bool) {
		status, body := server.Send("PUT", "/api2/json/nodes/n1/echo", resttest.Root+"\nContent-Type: "+contentType, strings.NewReader(encode(form)))
		var answer struct{ Data json.RawMessage }
		if err := json.Unmarshal([]byte(body), &answer); err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		if status != 200 {
			return body, true
		}
		return string(answer.Data), false
	}
}

func encodeJSON(form url.Values) string {
	object := map[string]any{}
	for name, values := range form {
		object[name] = values
		if len(values) == 1 {
			object[name] = values[0]
		}
	}
	text, _ := json.Marshal(object) // strings always encode
	return string(text)
}

// clients returns every way to call a method with all kinds of parameters.
func clients(t *testing.T) map[string]client {
	methods := method.Table(nil, method.Method{At: "PUT /nodes/{node}/echo", Tool: "echo all", Text: "Show the parameters.", OnNode: true, Columns: "text",
		Keys: maps.Clone(everyKind), Do: echoParameters})
	tree := resttest.NewTree(t)
	server := tree.ServeForPeers(methods)
	pvesh := func(node string) *cli.Tool {
		return New(Node{Tree: tree.Mount, Node: node, Who: tree.Who, Methods: methods})
	}
	return map[string]client{
		"a form":                httpClient(t, server, "application/x-www-form-urlencoded", url.Values.Encode),
		"JSON":                  httpClient(t, server, "application/json", encodeJSON),
		"pvesh":                 shellClient(t, pvesh("n1"), "set", "--output-format", "json", "/nodes/n1/echo"),
		"pvesh on another node": shellClient(t, pvesh("n2"), "set", "/nodes/n1/echo", "--output-format", "json"),
		"the method's own tool": shellClient(t, tools.Face{Name: "echo", Node: "n1", Methods: methods}.Tool(), "all", "--output-format", "json"),
	}
}

func TestTheShellAndHTTPSPassTheSameParameters(t *testing.T) {
	const refused = "refused"
	cases := []struct {
		name   string
		values []string
		want   string // the value, and then its items
	}{
		{"text", []string{"a, b; c=d+e%20 ü\n-x"}, `{"text":["a, b; c=d+e%20 ü\n-x","a, b; c=d+e%20 ü\n-x"]}`},
		{"text", []string{"--help"}, `{"text":["--help","--help"]}`},
		{"text", []string{""}, `{"delete":["text","text"]}`},
		{"bool", []string{"yes"}, `{"bool":["1","1"]}`},
		{"bool", []string{"off"}, `{"bool":["0","0"]}`},
		{"bool", []string{"perhaps"}, refused},
		{"integer", []string{"-3"}, `{"integer":["-3","-3"]}`},
		{"integer", []string{"11"}, refused},
		{"number", []string{"0.5"}, `{"number":["0.5","0.5"]}`},
		{"choice", []string{"red"}, `{"choice":["red","red"]}`},
		{"choice", []string{"blue"}, refused},
		{"nested", []string{"size=1,name=a"}, `{"nested":["size=1,name=a","size=1,name=a"]}`},
		{"nested", []string{"size=big"}, refused},
		{"list", []string{"100,101", "102"}, `{"list":["100,101,102","100,101,102"]}`},
		{"list", []string{"x", "102"}, refused},
		{"words", []string{"hostname"}, `{"words":["hostname","hostname"]}`},
		{"words", []string{"sh", "-c", "echo a,b", ""}, `{"words":["sh,-c,echo a,b,","sh","-c","echo a,b",""]}`},
		{"words", []string{""}, `{"delete":["words","words"]}`},
		{"vmids", []string{"100", "101"}, `{"vmids":["100,101","100","101"]}`},
		{"vmids", []string{"x", "101"}, refused},
		{"vmids", []string{"100", "x"}, refused},
		{"records", []string{"size=1,name=a", "size=2"}, `{"records":["size=1,name=a,size=2","size=1,name=a","size=2"]}`},
		{"delete", []string{"text", "bool"}, `{"delete":["text,bool","text,bool"]}`},
	}
	for way, call := range clients(t) {
		for _, c := range cases {
			answer, isRefused := call(url.Values{c.name: c.values})
			got := answer
			if isRefused {
				got = refused
			}
			if got != c.want {
				t.Errorf("%s %q by %s: got %s, want %s", c.name, c.values, way, answer, c.want)
			}
		}
	}
}
