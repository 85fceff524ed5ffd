package handlebars

import (
	"strings"
	"testing"

	"etcpve/agents/kit/notification"
)

var data = map[string]any{
	"title": `a "b" <c>`, "timestamp": 1700000000, "master-node": "n2", "fields": map[string]string{"job-id": "x&y"},
	"nodes": []map[string]string{{"node": "n1"}, {"node": "n2"}},
	"guests": notification.NewTable([]map[string]any{{"name": "<web>", "size": 3 << 30}},
		notification.Column{Label: "Name", ID: "name"}, notification.Column{Label: "Size", ID: "size", Renderer: "human-bytes"}),
}

func TestPlainText(t *testing.T) {
	for template, want := range map[string]string{
		`{{ title }}|{{ nothing.here }}|{{! no }}{{ fields.job-id }}|{{ lookup fields "job-id" }}`:           `a "b" <c>||x&y|x&y`,
		`{{ url-encode title }} {{ escape "'" }}{{ escape nothing }} {{ json nodes.[0] }}`:                   `a%20%22b%22%20%3Cc%3E ' {"node":"n1"}`,
		`{{ timestamp }} {{ json timestamp }} {{ len (timestamp timestamp) }} {{ duration 61 }}`:             "1700000000 1700000000 19 1m 1s",
		"{{#each nodes~}}\n {{@index}}{{this.node}}{{#if (eq this.node ../master-node)}}*{{/if}}\n{{/each}}": "0n1\n1n2*\n",
		`{{#each nodes as |n|}}{{n.node}}{{#unless @last}},{{/unless}}{{/each}}`:                             "n1,n2",
		`{{#if (eq master-node "n1")}}1{{else if (and title (gt (len nodes) 1))}}2{{else}}3{{/if}}`:          "2",
		`{{#with fields}}{{#each this}}{{@key}}={{this}}{{/each}}{{/with}}`:                                  "job-id=x&y",
		`{{ table guests }}{{ table title }}`:                                                                "Name     Size\n<web>    3.00 GiB\n",
		`{"a":{"b":{{ json master-node }} }}`:                                                                `{"a":{"b":"n2" }}`,
		`{"a":{"b":{{ json master-node }}}}`:                                                                 `{"a":{"b":"n2"}}`,
		`{"a":{{timestamp}}} {{{title}}}`:                                                                    `{"a":1700000000} a "b" <c>`,
		`{"a":{{#if title}}1{{/if}}}`:                                                                        `{"a":1}`,
	} {
		if got, err := Plain.Render(template, data); got != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", template, got, err, want)
		}
	}
}

func TestHTMLIsEscaped(t *testing.T) {
	got, err := HTML.Render("<p>{{ fields.job-id }}{{ table guests }}", data)
	if err != nil || !strings.HasPrefix(got, "<p>x&amp;y<table>") || !strings.Contains(got, "<td>&lt;web&gt;</td>") {
		t.Error(got, err)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	for template, want := range map[string]string{
		"\n{{#if title}}":               "line 2",
		"\n{{#if (like title)}}{{/if}}": "line 2: unknown helper 'like'",
		"{{ eq 1 2 3 }}":                "wrong number of arguments",
		"{{> other }}":                  "Partial not found",
		"{{ nodes.[-1] }}":              "out of range",
		strings.Repeat("{{#each nodes}}", 4) + strings.Repeat("{{/each}}", 4): "more than 3 nested loops",
	} {
		if _, err := Plain.Render(template, data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", template, err)
		}
	}
}
