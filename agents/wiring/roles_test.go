package wiring

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/generated"
)

func TestEveryAgentHasItsRole(t *testing.T) {
	if got, want := slices.Sorted(maps.Keys(roles)), slices.Sorted(maps.Keys(agents())); !slices.Equal(got, want) {
		t.Fatalf("got roles for %v, want one for each of %v", got, want)
	}
	made, err := makeAgents(env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}, chosen("all"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for name, a := range made {
		if got, want := roles[name].plans, plannerOf(a) != nil; got != want {
			t.Errorf("%s: its role has plans = %v, want %v", name, got, want)
		}
	}
}

func TestTheManualListsEveryAgent(t *testing.T) {
	var want string
	for _, name := range slices.Sorted(maps.Keys(roles)) {
		want += fmt.Sprintf(".It Cm %s\n%s\n", name, strings.ReplaceAll(roles[name].text, ". ", ".\n"))
		if roles[name].page != "" {
			want += fmt.Sprintf("See\n.Xr %s .\n", roles[name].page)
		}
	}
	generated.ManPart(t, "pveagent.8", "agents", want)
	want = ""
	groups := allProcesses()
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		want += fmt.Sprintf(".It Cm %s\n%s\n", name, strings.Join(groups[name], ", "))
	}
	generated.ManPart(t, "pveagent.8", "processes", want)
}
