package cli

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestYAMLHasTheDataOfJSON(t *testing.T) {
	values := []any{1 << 62, -1, 0.5, nil, true, []any{}, map[string]any{}}
	for _, text := range []string{"", "100", "0644", "1e3", "null", "on", "12:30", "2026-01-01", "a: b", "- x", "#", " a\n b\n", "del\x7f", "next\u0085line", "\x00", "für"} {
		values = append(values, text, []any{map[string]any{"key": text}})
	}
	for _, want := range values {
		text, _ := json.Marshal(want)
		document, err := yamlOf(text)
		var got any
		if err == nil {
			err = yaml.Unmarshal([]byte(document), &got)
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v and %v from %q", text, got, err, document)
		}
	}
}

func TestYAMLKeepsALongTextOnOneLine(t *testing.T) {
	long := strings.Repeat("some words ", 40) + "more"
	want := "---\nkey: " + long + "\n"
	if got, err := yamlOf([]byte(`{"key":"` + long + `"}`)); err != nil || got != want {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
