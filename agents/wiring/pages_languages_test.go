package wiring

import (
	"encoding/json"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/agents/alerts/problem"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout/pvefs"
)

var (
	// formless matches the methods for which the pages have no form.
	formless = regexp.MustCompile(`^GET |/agent|/exec$|/file-write$|proxy$|shell$|/status/(st|re|s[hu])|bulk-action|all$|/etcpve/|/ticket$|/openid/|vncticket|` +
		`remote.migrate|mtunnel|/ha/groups|/ha/resources/.*/migrate$|/health-mute/|\}/maintenance$|/execute$|/sendkey$|/unlink$|/upload$|/subscription$|/sdn/lock$|/sdn$|/sdn/rollback`)
	// withForm matches those of them that have one after all.
	withForm = regexp.MustCompile(`^(POST|PUT|DELETE) /etcpve/(alerts/|jobs/|nodes/.*/(recover|renumber|activate|restore)$|nodes/.*/storage/.*/(check|collect|pull)$|maintenance/(policies|update$)|replication/(remotes|jobs|guests)|.*/osd/|` +
		`gitops$|ceph/rotate-keys$|profiles/|witness$|template-sources$|.*/network/pin$)|/remote_migrate$`)
	placeholder = regexp.MustCompile(`\{\d\}`)
)

// TestLanguagesAreComplete finds the texts of the pages, and the labels and descriptions of
// parameters in their forms, that a language lacks.
func TestLanguagesAreComplete(t *testing.T) {
	english := catalogOf(t, "en")
	english["help"] = map[string]string{}
	unlabelled := map[string]bool{}
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	for _, m := range p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler)) {
		if !formless.MatchString(m.At) || withForm.MatchString(m.At) {
			collectHelp(m.Keys, english["help"])
			collectUnlabelled(m.Keys, english, unlabelled)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(unlabelled)) {
		t.Errorf("agents/web/src/languages/en.json: parameters: %q has no label", key)
	}
	for name := range problem.Conditions {
		if english["values"]["condition="+name] == "" || english["values"]["advice="+name] == "" {
			t.Errorf("agents/web/src/languages/en.json: values: the problem %s needs condition=%[1]s and advice=%[1]s", name)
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

var keyNumber = regexp.MustCompile(`\d+$`)

func collectUnlabelled(keys schema.Keys, english map[string]map[string]string, unlabelled map[string]bool) {
	for key, rule := range keys {
		labels := english["parameters"]
		if rule.Alias == "" && labels[key]+labels[keyNumber.ReplaceAllString(key, "#")]+english["page"][key] == "" {
			unlabelled[key] = true
		}
		for ; rule != nil; rule = rule.Items {
			collectUnlabelled(rule.Format.Keys, english, unlabelled)
		}
	}
}

// TestNoTextKeyIsDefinedTwice finds what JSON allows: a second definition silently replaces the first.
func TestNoTextKeyIsDefinedTwice(t *testing.T) {
	for _, language := range []string{"en", "de", "zh"} {
		text, err := os.ReadFile("../web/src/languages/" + language + ".json")
		if err != nil {
			t.Fatal(err)
		}
		parsed := 0
		for _, texts := range catalogOf(t, language) {
			parsed += len(texts)
		}
		if written := strings.Count(string(text), "\n\t\t\""); written != parsed {
			t.Errorf("%s.json has %d lines with a text, but %d different keys", language, written, parsed)
		}
	}
}

// TestAConfirmationBelongsToOneFile keeps a new action from taking over the text of another.
func TestAConfirmationBelongsToOneFile(t *testing.T) {
	shared := []string{"sureErase", "sureInterrupt"} // these fit every place that uses them
	confirmation, owners := regexp.MustCompile(`"(sure[A-Z]\w*)"`), map[string]string{}
	err := filepath.WalkDir("../web/src", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(filepath.Ext(path), ".ts") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range confirmation.FindAllStringSubmatch(string(text), -1) {
			if other := owners[m[1]]; other != "" && other != path && !slices.Contains(shared, m[1]) {
				t.Errorf("%s and %s both use the text %s; give each action its own", other, path, m[1])
			}
			owners[m[1]] = path
		}
		return err
	})
	if err != nil || len(owners) == 0 {
		t.Fatalf("found %d confirmations: %v", len(owners), err)
	}
}
