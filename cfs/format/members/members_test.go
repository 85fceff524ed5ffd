package members

import (
	"reflect"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Members{
		`{"nodename": "a", "version": 4}`: {Self: "a", Nodes: map[string]Node{}, Protocol: Protocol},
		`{"nodename": "a", "version": 4, "cluster": {"name": "c", "version": 2, "nodes": 2, "quorate": 1},
		  "nodelist": {"a": {"id": 1, "online": 1, "ip": "10.0.0.1"}, "b": {"id": 2, "online": 0}}}`: {
			Self: "a", Name: "c", Cluster: true, Quorate: true, Nodes: map[string]Node{"a": {Online: true, IP: "10.0.0.1"}, "b": {}},
		},
		`{"nodename": "a", "cluster": {"quorate": 0}, "nodelist": {"a": {"online": 1}}}`: {
			Self: "a", Cluster: true, Nodes: map[string]Node{"a": {Online: true}},
		},
	} {
		if got, err := Parse([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "{", `{"nodelist": []}`} {
		if got, err := Parse([]byte(text)); err == nil {
			t.Errorf("%q was read as %+v", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"nodename": "a", "cluster": {"quorate": 1}, "nodelist": {"a": {"online": 1, "ip": "::1"}}}`))
	f.Fuzz(func(t *testing.T, content []byte) {
		if m, err := Parse(content); err == nil && m.Quorate && !m.Cluster {
			t.Errorf("%q: a quorum of no cluster", content)
		}
	})
}

func TestOlder(t *testing.T) {
	for text, want := range map[string][]string{
		`{"nodename": "a", "cluster": {}, "protocol": 2}`: nil,
		`{"nodename": "a", "cluster": {}}`:                {"a"},
		`{"nodename": "a", "cluster": {}, "protocol": 2, "nodelist": {"a": {"online": 1}, "b": {"online": 1, "protocol": 3}, "c": {"online": 0}}}`: nil,
		`{"nodename": "a", "cluster": {}, "protocol": 2, "nodelist": {"c": {"online": 1}, "b": {"online": 1, "protocol": 1}}}`:                     {"b", "c"},
	} {
		m, err := Parse([]byte(text))
		if got := m.Older(2); err != nil || !reflect.DeepEqual(got, want) || m.AllAnnounce(2) != (want == nil) {
			t.Errorf("%s: Older(2) = %v, %v, want %v", text, got, err, want)
		}
	}
}
