package main

import (
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEveryAgentHasItsRole(t *testing.T) {
	if got, want := slices.Sorted(maps.Keys(roles)), slices.Sorted(maps.Keys(agents())); !slices.Equal(got, want) {
		t.Fatalf("got roles for %v, want one for each of %v", got, want)
	}
	made, err := makeAgents(env{Tree: t.TempDir(), Node: "n1", Run: t.TempDir()}, chosen("all"), slog.New(slog.DiscardHandler))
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
	const page, begin, end = "../../man/pveagent.8", ".\\\" begin agents\n", ".\\\" end agents\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(string(text), begin)
	_, tail, _ := strings.Cut(rest, end)
	want := head + begin
	for _, name := range slices.Sorted(maps.Keys(roles)) {
		want += fmt.Sprintf(".It Cm %s\n%s\n", name, strings.ReplaceAll(roles[name].text, ". ", ".\n"))
		if roles[name].page != "" {
			want += fmt.Sprintf("See\n.Xr %s .\n", roles[name].page)
		}
	}
	want += end + tail
	if flag.Lookup("update").Value.String() == "true" {
		err = os.WriteFile(page, []byte(want), 0o644)
	} else if string(text) != want {
		t.Errorf("%s differs from the table of roles; go test -update writes it", page)
	}
	if err != nil {
		t.Fatal(err)
	}
}
