package wiring

import (
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/layout/pvefs"
)

const controlsFile = "testdata/controls.txt"

// TestEveryWritingMethodHasAControl compares the API with the table in controlsFile, and that
// table with the sources of the web interface. The browser tests show that the controls work.
func TestEveryWritingMethodHasAControl(t *testing.T) {
	isListed := map[string]bool{}
	p := env{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: t.TempDir()}
	for _, m := range p.methods(access.NewAuthenticator(p.Tree), slog.New(slog.DiscardHandler)) {
		if m.Verb() != "GET" {
			isListed[pathParameter.ReplaceAllString(m.At, "*")] = false
		}
	}
	table, err := os.ReadFile(controlsFile)
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(table), "\n") {
		switch {
		case line == "" || strings.HasPrefix(line, "#") || strings.HasPrefix(line, "none: "):
		case strings.HasPrefix(line, "\t"):
			for _, method := range expandAlternatives(strings.TrimSpace(line)) {
				if twice, exists := isListed[method]; twice || !exists {
					t.Errorf("%s:%d: %s is not a writing method, or is listed twice", controlsFile, i+1, method)
				}
				isListed[method] = true
			}
		default:
			file, code, _ := strings.Cut(line, ": ")
			if source, err := os.ReadFile("../web/src/" + file); code == "" || !strings.Contains(string(source), code) {
				t.Errorf("%s:%d: %s does not have the control %q (%v)", controlsFile, i+1, file, code, err)
			}
		}
	}
	for method, listed := range isListed {
		if !listed {
			t.Errorf("%s has no control in the web interface: add one, and a line to %s", method, controlsFile)
		}
	}
}

var (
	pathParameter = regexp.MustCompile(`\{[^}]+\}`)
	alternatives  = regexp.MustCompile(`^(.*?)\(([^()]*)\)(.*)$`)
)

// expandAlternatives turns "(a|b)c" into "ac" and "bc".
func expandAlternatives(pattern string) (all []string) {
	m := alternatives.FindStringSubmatch(pattern)
	if m == nil {
		return []string{pattern}
	}
	for one := range strings.SplitSeq(m[2], "|") {
		all = append(all, expandAlternatives(m[1]+one+m[3])...)
	}
	return all
}
