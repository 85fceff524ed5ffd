package handlebars

import (
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/aymerick/raymond"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/cfs/format/render"
)

// renderers are the helpers that write one value as text.
var renderers = map[string]func(any) string{
	"human-bytes": func(v any) string { return render.Bytes(number(v), 2) },
	"duration":    func(v any) string { return render.Duration(number(v)) },
	"timestamp":   func(v any) string { return render.Timestamp(int64(number(v)), host.Location()) },
	"url-encode":  func(v any) string { return strings.ReplaceAll(url.QueryEscape(raymond.Str(v)), "+", "%20") },
	"escape":      func(v any) string { quoted := toJSON(raymond.Str(v)); return quoted[1 : len(quoted)-1] },
	"json":        toJSON,
	"object":      toJSON,
}

func (f Format) helpers() map[string]any {
	all := map[string]any{
		"eq":     func(a, b any) bool { return toJSON(a) == toJSON(b) },
		"ne":     func(a, b any) bool { return toJSON(a) != toJSON(b) },
		"gt":     func(a, b any) bool { return number(a) > number(b) },
		"gte":    func(a, b any) bool { return number(a) >= number(b) },
		"lt":     func(a, b any) bool { return number(a) < number(b) },
		"lte":    func(a, b any) bool { return number(a) <= number(b) },
		"and":    func(a, b any) bool { return raymond.IsTrue(a) && raymond.IsTrue(b) },
		"or":     func(a, b any) bool { return raymond.IsTrue(a) || raymond.IsTrue(b) },
		"not":    func(a any) bool { return !raymond.IsTrue(a) },
		"lookup": func(in any, key string, o *raymond.Options) any { return o.Eval(in, key) },
		"len":    length,
		"table":  f.table,
	}
	for name, write := range renderers {
		all[name] = func(v any) any {
			if o, bare := v.(*raymond.Options); bare { // {{ timestamp }} is the value of that name
				return o.Value(name)
			}
			return f.values(write(v))
		}
	}
	return all
}

// number is 0 for a value that is no number.
func number(v any) float64 {
	n, _ := strconv.ParseFloat(raymond.Str(v), 64)
	return n
}

func length(v any) int {
	switch r := reflect.ValueOf(v); r.Kind() {
	case reflect.String, reflect.Slice, reflect.Map:
		return r.Len()
	}
	return 0
}

func toJSON(v any) string {
	text, _ := json.Marshal(v) // all values have come from JSON
	return string(text)
}

// table prints a notification.Table, and nothing for any other value.
func (f Format) table(v any) raymond.SafeString {
	var t notification.Table
	if json.Unmarshal([]byte(toJSON(v)), &t) != nil || len(t.Schema.Columns) == 0 {
		return ""
	}
	var b strings.Builder
	if f == Plain {
		w := tabwriter.NewWriter(&b, 0, 0, 4, ' ', 0)
		for _, row := range cells(t) {
			fmt.Fprintln(w, strings.Join(row, "\t"))
		}
		_ = w.Flush() // into memory
		return raymond.SafeString(b.String())
	}
	tag := "th"
	for _, row := range cells(t) {
		b.WriteString("<tr>")
		for _, cell := range row {
			fmt.Fprintf(&b, "<%s>%s</%[1]s>", tag, html.EscapeString(cell))
		}
		b.WriteString("</tr>\n")
		tag = "td"
	}
	return raymond.SafeString("<table>\n" + b.String() + "</table>\n")
}

// cells are the labels, then each row as text.
func cells(t notification.Table) [][]string {
	rows := make([][]string, 1+len(t.Data))
	for _, c := range t.Schema.Columns {
		rows[0] = append(rows[0], c.Label)
		write := renderers[c.Renderer]
		if write == nil {
			write = raymond.Str
		}
		for i, row := range t.Data {
			rows[i+1] = append(rows[i+1], write(row[c.ID]))
		}
	}
	return rows
}
