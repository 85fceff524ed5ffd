package cli

import (
	"bytes"
	"encoding/json"
	"strings"

	"go.yaml.in/yaml/v4"
)

// yamlOf returns a YAML document with the data of a JSON text.
func yamlOf(text []byte) (string, error) {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return "", err
	}
	// Releases have printed the style of the library's version 3, and no folded lines.
	out, err := yaml.Dump(withStyles(value), yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
	if err != nil {
		return "", err
	}
	if bytes.ContainsAny(text[:1], "[{") && len(text) > len("[]") {
		return "---\n" + string(out), nil
	}
	return "--- " + string(out), nil
}

// withStyles keeps the digits of numbers, and each text on one line.
func withStyles(value any) any {
	switch v := value.(type) {
	case json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: v.String()}
	case string:
		if strings.ContainsAny(v, "\n\u0085\u2028\u2029") {
			return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: v}
		}
	case []any:
		for i := range v {
			v[i] = withStyles(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withStyles(v[key])
		}
	}
	return value
}
