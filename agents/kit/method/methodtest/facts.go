package methodtest

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/fixtures/golden"
)

// A fact is one method as published.
type fact struct {
	Method, Path string
	Tokens       schema.Flag `json:"allowtoken"`
	Permissions  *struct {
		User  string
		Check []any
	}
	Returns *Shape

	// A method for things of several types has its parameters in the other fields.
	Parameters schema.Keys
	AllOf      []parameters     `json:"parameters_allOf"`
	OneOf      []parameters     `json:"parameters_oneOf"`
	TypeKey    string           `json:"parameters_type-property"`
	TypeRule   *schema.Property `json:"parameters_type-property-schema"`
}

// parameters are some keys, all the sets in AllOf, and the one set in OneOf that the key TypeKey chooses.
type parameters struct {
	Properties   schema.Keys
	AllOf, OneOf []parameters
	TypeKey      string           `json:"type-property"`
	TypeRule     *schema.Property `json:"type-property-schema"`
}

// readFacts returns the methods of Proxmox VE 9.3. It skips the test on a machine without them.
func readFacts(t testing.TB) (facts []fact) {
	t.Helper()
	read(t, golden.API(t), &facts)
	return facts
}

// quotedLimit matches a limit that is published as a string.
var quotedLimit = lazyregexp.New(`("(?:minimum|maximum|minLength|maxLength)": ?)"([-.\d]+)"`)

func read(t testing.TB, file string, into any) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(quotedLimit.ReplaceAllString(string(text), "$1$2")), into); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
}

// is reports whether a method of ours has the fact's verb and path.
func (f fact) is(m *method.Method) bool {
	return f.Method+" "+f.Path == strings.ReplaceAll(m.At, "...}", "}")
}

// takesRest reports whether the last parameter may contain slashes, which the published API does not say.
func (f fact) takesRest() bool {
	return strings.HasSuffix(f.Path, "/{cidr}") || strings.HasSuffix(f.Path, "/content/{volume}")
}

// seriesLengths say for how many keys one such as net[n] stands, which the published API does not say either.
var seriesLengths = map[string]int{
	"acmedomain": 6, "dev": 256, "hostpci": 16, "ide": 4, "ipconfig": 32, "link": 8, "mp": 256, "net": 32, "numa": 8, "parallel": 3,
	"sata": 6, "scsi": 31, "serial": 4, "unused": 256, "usb": 14, "virtio": 16, "virtiofs": 10,
}

// keys returns all parameters of the method, with the numbered ones spelled out.
func (f fact) keys() schema.Keys {
	keys := schema.Keys{}
	for name, rule := range (parameters{f.Parameters, f.AllOf, f.OneOf, f.TypeKey, f.TypeRule}).flatten() {
		series, isSeries := strings.CutSuffix(name, "[n]")
		if !isSeries || seriesLengths[series] == 0 {
			keys[name] = rule
		}
		for i := 0; isSeries && i < seriesLengths[series]; i++ {
			keys[series+strconv.Itoa(i)] = rule
		}
	}
	return keys
}

// flatten returns the keys of all types. One is required only if every type requires it.
func (p parameters) flatten() schema.Keys {
	keys := p.Properties.With(nil)
	if p.TypeKey != "" {
		keys[p.TypeKey] = p.TypeRule
	}
	for _, part := range p.AllOf {
		maps.Copy(keys, part.flatten())
	}
	var types []schema.Keys
	for _, alternative := range p.OneOf {
		types = append(types, alternative.flatten())
	}
	for _, ofType := range types {
		for name, rule := range ofType {
			merged := *rule
			merged.Optional = schema.Flag(slices.ContainsFunc(types, func(k schema.Keys) bool { return k[name] == nil || bool(k[name].Optional) }))
			keys[name] = &merged
		}
	}
	return keys
}
