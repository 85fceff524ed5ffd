package methods

import (
	"encoding/json"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"etcpve/agents/rest/resttest"
)

// TestPackageSourcesAreSwitched in files of both forms, of which all else stays.
func TestPackageSourcesAreSwitched(t *testing.T) {
	tree := resttest.NewTree(t)
	s := tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Etc: tree.Mount.Path("etc")}))
	const (
		lines = "# mine\ndeb [arch=amd64,i386 trusted=yes] http://deb.debian.org/debian bookworm main contrib # first\n\n#deb cdrom:[Debian 12]/ bookworm main\n# deb-src http://example.org/x ./\n"
		parts = "# a mirror\nTypes: deb deb-src\nURIs: http://mirror.example.org/debian-security/\nSuites: bookworm-security\n  bullseye-security\nComponents: main\nX-Other: kept\n\nTypes: deb\nURIs: http://deb.debian.org/debian\nSuites: bullseye\nComponents: main\nenabled: NO\n"
	)
	tree.Put("etc/os-release", "VERSION_CODENAME=bookworm\n")
	tree.Put("etc/apt/sources.list", lines)
	tree.Put("etc/apt/sources.list.d/more.sources", parts)
	tree.Put("etc/apt/sources.list.d/bad.list", "deb nowhere\n")
	tree.Put("etc/apt/sources.list.d/old.list.bak", "deb nowhere\n")
	type shown struct {
		Digest string
		Files  []struct {
			Path         string
			Repositories []struct {
				Types, URIs, Suites, Components []string
				Options                         []struct{ Key string }
				Enabled                         int
				Comment                         string
			}
		}
		Infos    []struct{ Index int }
		Errors   []struct{ Path, Error string }
		Standard []struct {
			Handle, Description string
			Status              *int
		} `json:"standard-repos"`
	}
	const path = "/api2/json/nodes/n1/apt/repositories"
	show := func() (r shown) {
		t.Helper()
		status, body := s.Ask("GET", path, resttest.Root, nil)
		if status != 200 {
			t.Fatalf("%d %s", status, body)
		}
		tree.Must(json.Unmarshal([]byte(body), &struct{ Data any }{&r}))
		return r
	}
	ask := func(verb string, want int, form ...string) {
		t.Helper()
		values := url.Values{}
		for i := 0; i < len(form); i += 2 {
			values.Set(form[i], form[i+1])
		}
		if status, body := s.Ask(verb, path, resttest.Root+"\nContent-Type: application/x-www-form-urlencoded", values); status != want {
			t.Errorf("%s %q: %d %s", verb, form, status, body)
		}
	}
	before := show()
	if len(before.Digest) != 64 || len(before.Infos) == 0 || before.Standard[0].Description == "" {
		t.Errorf("got %+v, want a digest of 64 digits, infos and descriptions, as typed clients need them", before)
	}
	if len(before.Files) != 2 || len(before.Files[0].Repositories) != 3 || len(before.Files[1].Repositories) != 2 {
		t.Fatalf("%+v", before)
	}
	one, two := before.Files[0].Repositories[0], before.Files[1].Repositories[1]
	if one.Enabled != 1 || one.Comment != "first" || strings.Join(one.Components, " ") != "main contrib" || len(one.Options) != 2 || two.Enabled != 0 || two.Suites[0] != "bullseye" {
		t.Errorf("%+v %+v", one, two)
	}
	if len(before.Errors) != 1 || !strings.HasPrefix(before.Errors[0].Error, "line 1: ") {
		t.Errorf("%+v", before.Errors)
	}
	if a := before.Standard; len(a) != 3 || *a[0].Status != 1 || *a[1].Status != 1 || a[2].Status != nil {
		t.Errorf("%+v", a)
	}

	list, more := before.Files[0].Path, before.Files[1].Path
	ask("POST", 200, "path", list, "index", "0", "enabled", "0", "digest", before.Digest)
	ask("POST", 500, "path", list, "index", "2", "enabled", "1", "digest", before.Digest)
	ask("POST", 200, "path", list, "index", "2", "enabled", "1")
	ask("POST", 200, "path", more, "index", "0", "enabled", "0")
	ask("POST", 200, "path", more, "index", "1", "enabled", "1")
	ask("POST", 400, "path", more, "index", "2", "enabled", "1")
	ask("POST", 400, "path", "/etc/passwd", "index", "0", "enabled", "1")
	want := strings.Replace(strings.Replace(lines, "deb [", "# deb [", 1), "# deb-src", "deb-src", 1)
	if got := tree.Read("etc/apt/sources.list"); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
	want = strings.Replace(strings.Replace(parts, "enabled: NO", "Enabled: yes", 1), "a mirror\n", "a mirror\nEnabled: no\n", 1)
	if got := tree.Read("etc/apt/sources.list.d/more.sources"); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
	ask("PUT", 400, "handle", "no-subscription")
	ask("PUT", 200, "handle", "debian")
	ask("PUT", 200, "handle", "debian-backports")
	for _, one := range show().Standard {
		if one.Status == nil || *one.Status != map[string]int{"debian": 1, "debian-security": 0, "debian-backports": 1}[one.Handle] {
			t.Errorf("%+v", one)
		}
	}
	if apt, err := exec.LookPath("apt-get"); err == nil { // which has the last word on what its files say
		tree.Put("etc/apt/sources.list.d/bad.list", "")
		out, err := exec.Command(apt, "indextargets", "--no-release-info", "-o", "Dir::Etc="+tree.Mount.Path("etc/apt"), "--format", "$(URI)").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "http://deb.debian.org/debian/dists/bookworm-backports/") || strings.Contains(string(out), "bookworm-security") {
			t.Errorf("apt: %v\n%s", err, out)
		}
	}
}
