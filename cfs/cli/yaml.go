package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"
)

// yamlOf returns a YAML document with the data of a JSON text.
func yamlOf(text []byte) (string, error) {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return "", err
	}
	var out strings.Builder
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := errors.Join(encoder.Encode(withStyles(value)), encoder.Close()); err != nil {
		return "", err
	}
	if bytes.ContainsAny(text[:1], "[{") && len(text) > len("[]") {
		return "---\n" + out.String(), nil
	}
	return "--- " + out.String(), nil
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
