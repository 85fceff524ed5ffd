package main

import (
	"encoding/json"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/format/schema"
)

var (
	// formless matches the methods for which the pages have no form.
	formless = regexp.MustCompile(`^GET |/agent|proxy$|shell$|/status/(st|re|s[hu])|bulk-action|all$|/etcpve/|/ticket$|/openid/|vncticket|` +
		`remote.migrate|mtunnel|/ha/groups|/execute$|/sendkey$|/unlink$|/upload$|/subscription$|/sdn|/ceph`)
	placeholder = regexp.MustCompile(`\{\d\}`)
)

// TestLanguagesAreComplete finds the texts of the pages, and the descriptions of parameters in
// their forms, that a language lacks.
func TestLanguagesAreComplete(t *testing.T) {
	english := catalogOf(t, "en")
	english["help"] = map[string]string{}
	p := env{Tree: t.TempDir(), Node: "n1", Run: t.TempDir()}
	for _, m := range p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler)) {
		if !formless.MatchString(m.At) {
			collectHelp(m.Keys, english["help"])
		}
	}
	inserted := func(text string) []string { return slices.Sorted(slices.Values(placeholder.FindAllString(text, -1))) }
	for _, language := range []string{"de", "zh"} {
		own := catalogOf(t, language)
		for section, texts := range english {
			for key, text := range texts {
				if got := own[section][key]; got == "" || !slices.Equal(inserted(got), inserted(text)) {
					t.Errorf("agents/web/src/languages/%s.json: %s: %q is %q", language, section, key, got)
				}
			}
		}
	}
}

func catalogOf(t *testing.T, language string) (sections map[string]map[string]string) {
	t.Helper()
	text, err := os.ReadFile("../web/src/languages/" + language + ".json")
	if err == nil {
		err = json.Unmarshal(text, &sections)
	}
	if err != nil {
		t.Fatal(err)
	}
	return sections
}

func collectHelp(keys schema.Keys, help map[string]string) {
	for _, rule := range keys {
		for ; rule != nil; rule = rule.Items {
			if rule.Description != "" {
				help[rule.Description] = rule.Description
			}
			collectHelp(rule.Format.Keys, help)
		}
	}
}
