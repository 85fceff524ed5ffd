package appliances

import (
	"crypto/sha512"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"etcpve/agents/kit/fetch/fetchtest"
	"etcpve/agents/kit/method"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
)

// publish puts templates, each given as "PACKAGE VERSION SECTION ARCHITECTURE", and their index into a
// directory. Each file has that text as its content.
func publish(t *testing.T, dir string, templates ...string) {
	t.Helper()
	index := ""
	for _, template := range templates {
		words := strings.Fields(strings.ReplaceAll(template, "own", runtime.GOARCH))
		file := strings.Join(words, "_") + ".tar.zst"
		write(t, filepath.Join(dir, file), template)
		index += fmt.Sprintf("Package: %s\nVersion: %s\nSection: %s\nArchitecture: %s\nType: lxc\nOS: linux\nLocation: %s\nsha512sum: %x\n\n",
			words[0], words[1], words[2], words[3], file, sha512.Sum512([]byte(template)))
	}
	write(t, filepath.Join(dir, "aplinfo.dat"), index)
}

func contentOf(t *testing.T, s Store, name string) string {
	t.Helper()
	f, err := s.Open(t.Context(), name, t.Logf)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	content, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestShortNamesMeanTheNewestTemplate(t *testing.T) {
	dir := t.TempDir()
	publish(t, dir, "debian-13-standard 13.10-1 system own", "debian-13-standard 13.9-2 system own", "debian-13-standard 13.11-1 system s390x",
		"debian-13-wiki 19.0-1 turnkeylinux own", "ubuntu-24.04-standard 24.04-2 system own", "archlinux-base 20260420-1 system own", "box 1 system own")
	s, c, file := node(t, dir)
	for name, want := range map[string]string{
		"debian/13": "debian-13-standard 13.10-1 ", "ubuntu/24.04": "ubuntu-24.04-standard ", "archlinux/base": "archlinux-base ", "box/1": "box 1 ",
		"debian/12": "no such template: debian/12",
	} {
		if got := contentOf(t, s, name); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	listed, err := s.show(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range listed.([]method.Record) {
		if isNewest := r["version"] == "13.10-1"; isNewest != (r["name"] == "debian/13") {
			t.Errorf("got %v, want the name debian/13 on version 13.10-1 alone", r)
		}
	}

	publish(t, dir, "debian-13-standard 13.12-1 system own")
	if err := s.Download(t.Context(), c, "local", "debian/13", t.Logf); err != nil {
		t.Fatal(err)
	}
	if got, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "*")); len(got) != 1 || !strings.Contains(got[0], "13.12-1") {
		t.Errorf("after a new release: got %v, want version 13.12-1", got)
	}

	if err := os.Remove(filepath.Join(dir, "aplinfo.dat")); err != nil {
		t.Fatal(err)
	}
	if got := contentOf(t, s, "debian/13"); !strings.Contains(got, "13.12-1 system") {
		t.Errorf("while the index cannot be read: got %q, want the template of the last index", got)
	}
	if got := contentOf(t, s, "debian/14"); !strings.Contains(got, "update "+dir) {
		t.Errorf("an unknown name while the index cannot be read: got %q, want the failure of the update", got)
	}
}

func TestThereIsNoSourceUntilOneIsAdded(t *testing.T) {
	tree := resttest.NewTree(t)
	fetchtest.Mirror(t, tree.Mount) // a request to any server fails the test
	s, dir := Store{Tree: tree.Mount, Dir: t.TempDir()}, t.TempDir()
	if got := contentOf(t, s, "debian/13"); !strings.Contains(got, "no source of templates") {
		t.Errorf("got %q, want the advice to add a source", got)
	}

	publish(t, dir, "debian-13-standard 13.1-1 system own")
	tree.Put(File, "# our own")
	const add, denied = "POST /etcpve/template-sources location=", `null,"message":"Permission check failed`
	tree.Serve(s.Methods(storage.Catalog{}, "")).WantInPerson([][3]string{
		{add + "http://127.0.0.1", `null,"message":"aplinfo.cfg:1: a URL must be followed by the keyring`, ""},
		{add + "/a%0A/b", `null,"message":"Parameter verification failed`, ""},
		{add + dir + "/typo", `null,"message":"` + dir + "/typo was not added: ", ""},
		{add + dir, `null}`, denied},
		{add + dir, `null}`, ""},
		{"GET /nodes/n1/aplinfo", `[]}`, ""},
		{"POST /etcpve/nodes/n1/aplinfo-update", `null}`, denied},
		{"GET /nodes/n1/aplinfo", `[{"architecture":`, ""},
	})
	if got, want := tree.Read(File), "# our own\n"+dir+"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSourcesAreListedAndRemoved(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put(File, "# our own\n/mirorr/\n/mirror/aplinfo.dat /keys.gpg # signed\n")
	const at, denied = " /etcpve/template-sources", `null,"message":"Permission check failed`
	tree.Serve(Store{Tree: tree.Mount}.Methods(storage.Catalog{}, "")).WantInPerson([][3]string{
		{"GET" + at, `[{"location":"/mirorr"},{"location":"/mirror/aplinfo.dat","signers":"/keys.gpg"}]}`, denied},
		{"DELETE" + at + "?location=/mirorr", `null}`, denied},
		{"DELETE" + at + "?location=/mirorr", `null,"message":"/mirorr is not a source`, ""},
	})
	if got, want := tree.Read(File), "# our own\n/mirror/aplinfo.dat /keys.gpg # signed\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
