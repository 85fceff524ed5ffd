package rest

import (
	"net/http"
	"strings"
	"testing"
)

func TestParametersComeInThreeWays(t *testing.T) {
	for _, c := range []struct{ kind, query, body, want string }{
		{"application/x-www-form-urlencoded", "a=1&_dc=9", "b=2%2C3&b=4", "a=1 b=2,3,4"},
		{"application/json; charset=utf-8", "", `{"a":true,"b":"x","c":[1,"2"],"d":1.5,"e":false}`, "a=1 b=x c=1,2 d=1.5 e=0"},
		{"application/json", "", "", ""},
		{"application/json", "", `{"a":{}}`, "body: a: expected a string or a number"},
		{"application/json", "", `{`, "body: unexpected end of JSON input"},
	} {
		r, err := http.NewRequest("PUT", "/?"+c.query, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", c.kind)
		values, lists, err := parameters(r, true)
		if len(lists["c"]) > 1 && strings.Join(lists["c"], ",") != values["c"] {
			t.Errorf("%+v: %q", c, lists)
		}
		got := []string{}
		for _, name := range []string{"a", "b", "c", "d", "e", "_dc"} {
			if value, ok := values[name]; ok {
				got = append(got, name+"="+value)
			}
		}
		if err != nil {
			got = []string{err.Error()}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
