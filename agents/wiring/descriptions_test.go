package wiring

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/format"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

// undescribed returns the keys, and the options of their property strings, that have no description.
func undescribed(keys schema.Keys) (names []string) {
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		rule := keys[key]
		if series, n, numbered := guest.Series(key); rule.Alias != "" || numbered && n > 0 && keys[series+"0"] != nil {
			continue
		}
		if rule.Description == "" {
			names = append(names, key)
		}
		if rule.Items != nil {
			rule = rule.Items
		}
		for _, option := range undescribed(rule.Format.Keys) {
			names = append(names, key+"."+option)
		}
	}
	return names
}

func TestEveryKeyAndParameterHasADescription(t *testing.T) {
	tables := map[string]schema.Keys{definitions.GitOpsFile: definitions.GitOps}
	for name := range readersOfFiles {
		tables[name] = keysOfFile(name)
	}
	for _, f := range format.Files() {
		if f.Sections != nil {
			tables[f.Pattern] = keysOfFile(f.Pattern)
		}
	}
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	for _, m := range p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler)) {
		tables[m.At] = m.Keys
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		if missing := undescribed(tables[name]); missing != nil {
			t.Errorf("%s: no description of %s", name, strings.Join(missing, " "))
		}
	}
}
