package rest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/method/returns"
	"etcpve/cfs/format/schema"
)

// A branch is a path of the API in the form that the api-viewer of Proxmox VE reads.
type branch struct {
	Path     string                   `json:"path"`
	Text     string                   `json:"text"`
	Leaf     int                      `json:"leaf"`
	Info     map[string]method.Record `json:"info,omitempty"` // by verb
	Children []*branch                `json:"children,omitempty"`
}

// child returns the branch of a name, which it adds if it is new.
func (b *branch) child(name string) *branch {
	i, found := slices.BinarySearchFunc(b.Children, name, func(c *branch, name string) int { return strings.Compare(c.Text, name) })
	if !found {
		b.Leaf, b.Children = 0, slices.Insert(b.Children, i, &branch{Path: b.Path + "/" + name, Text: name, Leaf: 1, Info: map[string]method.Record{}})
	}
	return b.Children[i]
}

// apidoc is the tree of all methods as JSON.
func (a *Agent) apidoc() ([]byte, error) {
	root := &branch{}
	for _, m := range a.Methods {
		at := root
		for name := range strings.FieldsFuncSeq(strings.ReplaceAll(m.Path(), "...}", "}"), func(r rune) bool { return r == '/' }) {
			at = at.child(name)
		}
		if at != root {
			at.Info[m.Verb()] = info(&m, a.returns(&m))
		}
	}
	return json.Marshal(root.Children)
}

// returns is the schema of a method's answer, with numbered fields folded.
func (a *Agent) returns(m *method.Method) *schema.Property {
	answer := returns.Of(a.Methods, m)
	answer.Properties = folded(answer.Properties)
	return answer
}

// info describes a method.
func info(m *method.Method, answer *schema.Property) method.Record {
	r := method.Record{"method": m.Verb(), "name": m.At, "description": m.Text, "allowtoken": method.Flag(m.For != method.People),
		"parameters": method.Record{"additionalProperties": 0, "properties": folded(m.Keys)}, "returns": answer}
	if m.Below != "" && answer.Items != nil {
		r["returns"] = method.Record{"type": "array", "items": answer.Items, "links": []method.Record{{"rel": "child", "href": "{" + m.Below + "}"}}}
	}
	if m.OnNode {
		r["proxyto"] = "node"
	}
	switch {
	case m.For == method.Root: // the lack of permissions says so
	case m.For == method.Anybody:
		r["permissions"] = method.Record{"user": "world"}
	case m.Needs == nil:
		r["permissions"] = method.Record{"user": "all", "description": byValues}
	default:
		r["permissions"] = method.Record{"check": term("and", m.Needs)}
	}
	return r
}

// byValues describes the privileges of a method that lists none.
const byValues = "The required privileges may depend on the parameters of the request."

// term writes needs as Proxmox VE publishes them.
func term(operator string, needs []method.Need) []any {
	all := []any{operator}
	for _, n := range needs {
		switch {
		case n.Or != nil:
			all = append(all, term("or", n.Or))
		case n.Any:
			all = append(all, []any{"perm", n.Path, n.Privileges, "any", 1})
		default:
			all = append(all, []any{"perm", n.Path, n.Privileges})
		}
	}
	if len(needs) == 1 {
		return all[1].([]any)
	}
	return all
}

// folded has one key NAME[n] for NAME0, NAME1 and so on.
func folded(keys schema.Keys) schema.Keys {
	all := schema.Keys{}
	for name, rule := range keys {
		if stem := strings.TrimRight(name, "0123456789"); stem != name && keys[stem+"0"] != nil && keys[stem+"1"] != nil {
			name, rule = stem+"[n]", keys[stem+"0"]
		}
		all[name] = rule
	}
	return all
}

// document serves a text to anybody. It is made once, when it is first asked for.
func (a *Agent) document(kind string, write func() ([]byte, error)) http.HandlerFunc {
	once := sync.OnceValues(write)
	return func(w http.ResponseWriter, r *http.Request) {
		text, err := once()
		if err != nil {
			a.answer(w, r, false, nil, err)
			return
		}
		w.Header().Set("Content-Type", kind+";charset=UTF-8")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
		if err := send(w, r, http.StatusOK, text); err != nil {
			a.Log.Debug("document not sent", "path", r.URL.Path, "err", err)
		}
	}
}
