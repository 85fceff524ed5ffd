package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// given are parameters as they come.
type given struct {
	schema.Values
	lists map[string][]string
}

func (g given) take(name string, list []string) {
	g.Values[name], g.lists[name] = strings.Join(list, ","), list
}

// takesBody reports whether the body of a request has parameters. That of a DELETE has them only for a
// method with a password, which proxies would log with the URL.
func takesBody(m *method.Method) bool {
	if m.Verb() == http.MethodDelete {
		return m.Keys["password"] != nil
	}
	return m.Verb() != http.MethodGet
}

// parameters are those of the query and, with withBody, of the body, which is a form or JSON. What is
// given several times is a list, whose parts are returned too.
func parameters(r *http.Request, withBody bool) (schema.Values, map[string][]string, error) {
	values := given{schema.Values{}, map[string][]string{}}
	if withBody {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, nil, fmt.Errorf("body: %w", err)
		}
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // whatever is not JSON is a form
		take := takeForm
		if kind == "application/json" {
			take = takeJSON
		}
		if err := take(values, string(body)); err != nil {
			return nil, nil, fmt.Errorf("body: %w", err)
		}
	}
	if err := takeForm(values, r.URL.RawQuery); err != nil {
		return nil, nil, fmt.Errorf("query: %w", err)
	}
	delete(values.Values, "_dc") // by which pages keep old answers away
	return values.Values, values.lists, nil
}

// takeForm reads pairs that & or ; divides.
func takeForm(values given, text string) error {
	form, err := url.ParseQuery(strings.ReplaceAll(text, ";", "&"))
	for name, list := range form {
		values.take(name, list)
	}
	return err
}

// takeJSON reads an object whose values are texts, numbers, booleans, or lists
// of them.
func takeJSON(values given, text string) error {
	if text == "" {
		return nil
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &object); err != nil {
		return err
	}
	for name, raw := range object {
		var list []json.RawMessage
		if json.Unmarshal(raw, &list) != nil {
			list = []json.RawMessage{raw}
		}
		var parts []string
		for _, one := range list {
			part, err := scalar(one)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			parts = append(parts, part)
		}
		values.take(name, parts)
	}
	return nil
}

func scalar(raw json.RawMessage) (text string, err error) {
	switch raw[0] {
	case 't':
		return "1", nil
	case 'f':
		return "0", nil
	case '"':
		err = json.Unmarshal(raw, &text)
		return text, err
	case '{', '[', 'n':
		return "", errors.New("expected a string or a number")
	}
	return string(raw), nil
}

// unescape reads the value of a cookie, which browsers may have escaped.
func unescape(value string) string {
	if plain, err := url.PathUnescape(value); err == nil {
		return plain
	}
	return value
}
