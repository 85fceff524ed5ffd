// Package methodtest compares method tables with the published API of Proxmox VE: paths, HTTP verbs,
// parameters, permissions, children and response types.
package methodtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/schema/schematest"
	"etcpve/fixtures/golden"
)

// A fact is one method as published.
type fact struct {
	Method, Path string
	Parameters   schematest.Keys
	Alternatives any  `json:"parameters_allOf"` // sets of parameters, of which ours have all
	Tokens       bool `json:"allowtoken"`
	Rest         bool `json:"rest_of_path"`
	Permissions  *struct {
		User  string
		Check []any
	}
	Returns struct {
		Links []struct{ Href string }
		Items struct {
			Links []struct{ Href string } // where a few have them
		}
	}
}

// audience is who may use the method at all.
func (f fact) audience() method.Audience {
	switch {
	case f.Permissions == nil:
		return method.Root
	case f.Permissions.User == "world":
		return method.Anybody
	case !f.Tokens:
		return method.People
	}
	return method.Users
}

// needs reads a term of permissions that has to hold as a whole. Others are terms that
// no list of privileges can say.
func (f fact) needs() (all []method.Need, others bool) {
	switch {
	case f.Permissions == nil || f.Permissions.User != "" || len(f.Permissions.Check) == 0:
		return nil, false
	case f.Permissions.Check[0] == "and":
		return terms(f.Permissions.Check[1:])
	}
	return terms([]any{f.Permissions.Check})
}

func terms(list []any) (all []method.Need, others bool) {
	for _, term := range list {
		switch t := term.([]any); t[0] {
		case "or":
			alternatives, not := terms(t[1:])
			if others = others || not; !not {
				all = append(all, method.Need{Or: alternatives})
			}
		case "perm":
			n := method.Need{Path: fmt.Sprint(t[1])}
			for _, p := range t[2].([]any) {
				if name := fmt.Sprint(p); !slices.Contains(n.Privileges, name) { // one is named twice
					n.Privileges = append(n.Privileges, name)
				}
			}
			n.Any = len(t) > 4 && t[3] == "any"
			all = append(all, n)
		default:
			others = true
		}
	}
	return all, others
}

// differ says how a method is not as published, but for its parameters.
func (f fact) differ(m *method.Method) (lines []string) {
	say := func(format string, a ...any) { lines = append(lines, m.At+": "+fmt.Sprintf(format, a...)) }
	needs, others := f.needs()
	if !reflect.DeepEqual(m.Needs, needs) {
		say("needs %v, want %v", m.Needs, needs)
	}
	if others && m.Authorize == nil {
		say("nothing judges %v", f.Permissions.Check)
	}
	if m.For != f.audience() {
		say("for audience %d, want %d", m.For, f.audience())
	}
	if f.Rest && !strings.HasSuffix(m.At, "...}") {
		say("the last parameter has to take the rest of the path")
	}
	below := ""
	for _, link := range append(f.Returns.Links, f.Returns.Items.Links...) {
		below = strings.Trim(link.Href, "{}")
	}
	if m.Below != below {
		say("below are %q, want %q", m.Below, below)
	}
	return lines
}

// Differences returns how methods are not as published, a line each that begins with the
// method and, if it is about one, the parameter. On a machine without the facts the test
// is skipped.
func Differences(t testing.TB, methods []method.Method) (lines []string) {
	t.Helper()
	var facts []fact
	read(t, "api", "methods.json", &facts)
	var formats struct {
		Formats map[string]struct{ Properties schematest.Keys }
	}
	read(t, "schema", "formats.json", &formats)
	for n := range methods {
		m := &methods[n]
		i := slices.IndexFunc(facts, func(f fact) bool { return f.Method+" "+f.Path == strings.ReplaceAll(m.At, "...}", "}") })
		if i < 0 {
			lines = append(lines, m.At+": not a method of Proxmox VE")
			continue
		}
		f := facts[i]
		lines = append(lines, f.differ(m)...)
		for _, key := range slices.Sorted(maps.Keys(f.Parameters)) {
			own, want, at := m.Keys[key], f.Parameters[key], m.At+": "+key
			if own != nil && own.Format.Keys != nil && want.Format.Keys == nil { // the name of a property string
				want.Format.Keys = schema.Keys(formats.Formats[want.Format.Name].Properties)
			}
			switch {
			case own == nil:
				lines = append(lines, at+" is missing")
			case own.Optional != want.Optional:
				lines = append(lines, fmt.Sprintf("%s is optional: %v", at, own.Optional))
			case want.Type == "boolean" && isOn(want.Default) && !isOn(own.Default): // a form would show it as off
				lines = append(lines, at+" is on by default")
			default:
				lines = append(lines, schematest.Differ(at, own, want)...)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(m.Keys)) {
			if f.Parameters[key] == nil && f.Alternatives == nil {
				lines = append(lines, m.At+": "+key+" is no parameter of Proxmox VE")
			}
		}
	}
	return lines
}

func isOn(value any) bool { return schema.IsTrue(fmt.Sprint(value), false) }

// Check fails for each difference that is not among the known ones, which come with
// their reason, and for each known one that is none any more. A difference is named by
// the words that it begins with.
func Check(t *testing.T, methods []method.Method, known map[string]string) {
	t.Helper()
	Expect(t, Differences(t, methods), known)
}

// Expect is Check for differences that were found in another way.
func Expect(t *testing.T, differences []string, known map[string]string) {
	t.Helper()
	met := map[string]bool{}
	for _, line := range differences {
		found := false
		for name := range known {
			if rest, ok := strings.CutPrefix(line, name); ok && (rest == "" || rest[0] == ':' || rest[0] == ' ') {
				found, met[name] = true, true
			}
		}
		if !found {
			t.Error(line)
		}
	}
	for name := range known {
		if !met[name] {
			t.Errorf("%s: no such difference", name)
		}
	}
}

func read(t testing.TB, suite, name string, into any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(golden.Dir(t, suite), name))
	if err != nil {
		t.Skip(err)
	}
	if err := json.Unmarshal(text, into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}
