package cloudimage

import (
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/fetch/fetchtest"
	"etcpve/cfs/format"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/layout/pvefs"
)

func TestMain(m *testing.M) { os.Exit(fetchtest.RunTrustingTLS(m)) }

func TestBuiltinImagesAreValidAndVerifiedOverHTTPS(t *testing.T) {
	if refused, warnings := format.Check(definitions.CloudImagesFile, []byte(builtin)); refused != nil || warnings != nil {
		t.Errorf("got %v and %v, want no problem", refused, warnings)
	}
	all, err := List(pvefs.At(t.TempDir()))
	if err != nil || len(all) != strings.Count(builtin, "\nimage: ") {
		t.Fatalf("got %v, %v; want each image once", all, err)
	}
	for _, i := range all {
		if !i.IsBuiltin || !strings.HasPrefix(i.URL, "https://") || filepath.Dir(i.Checksum) != filepath.Dir(i.URL) {
			t.Errorf("got %+v, want an https URL with its list of checksums beside it", i)
		}
	}
}

func TestTheFileAddsReplacesAndHides(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	const keys = "\turl http://192.0.2.1/a.img\n\tchecksum https://192.0.2.1/SHA256SUMS\n\n"
	if err := os.WriteFile(tree.Path(definitions.CloudImagesFile), []byte("image: debian/13\n"+keys+"image: own/1\n"+keys+"hidden: debian/12\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	all, err := List(tree)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"debian/13", "own/1"} {
		if want := (Image{Name: name, URL: "http://192.0.2.1/a.img", Checksum: "https://192.0.2.1/SHA256SUMS"}); !slices.Contains(all, want) {
			t.Errorf("got %+v, want %+v among them", all, want)
		}
	}
	if _, err := Find(tree, "ubuntu/24.04"); err != nil {
		t.Errorf("a built-in image is gone: %v", err)
	}
	if _, err := Find(tree, "debian/12"); err == nil || !strings.Contains(err.Error(), "there is no cloud image 'debian/12'") {
		t.Errorf("a hidden image: got %v, want a refusal", err)
	}
}

func TestChecksumsAreTakenFromPublishedLists(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	dir, plainURL := fetchtest.Mirror(t, tree)
	script := exec.Command("sh", "-ec", `printf other >a.img.manifest; printf other >0a.img; printf disk >a.img
		sha256sum 0a.img a.img.manifest a.img >plain; sha256sum -b 0a.img a.img >binary; sha512sum 0a.img ./a.img | sed 's/$/\r/' >crlf
		{ echo '# a.img: 4 bytes'; md5sum --tag a.img; sha256sum --tag 0a.img a.img; } >tagged
		sha512sum a.img | cut -d' ' -f1 >alone; sha256sum 0a.img >other; md5sum a.img >weak; cut -d' ' -f1 plain >nameless`)
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(dir)))
	mux.Handle("/moved", http.RedirectHandler("/plain", http.StatusFound))
	mux.Handle("/downgraded", http.RedirectHandler(plainURL+"/plain", http.StatusFound))
	server := httptest.NewTLSServer(mux)
	defer server.Close()
	short, long := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("disk"))), fmt.Sprintf("sha512:%x", sha512.Sum512([]byte("disk")))
	const absent = "has no SHA-256 or SHA-512 checksum for a.img"
	for list, want := range map[string]string{
		"plain": short, "binary": short, "crlf": long, "tagged": short, "alone": long, "moved": short,
		"other": absent, "weak": absent, "nameless": absent, "missing": "404", "downgraded": "is not an https URL",
	} {
		got, err := Image{Name: "a/1", URL: plainURL + "/a.img", Checksum: server.URL + "/" + list}.CurrentChecksum(t.Context(), tree)
		if got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %q, %v; want %s", list, got, err, want)
		}
	}
	if got, err := (Image{Checksum: short}).CurrentChecksum(t.Context(), tree); got != short || err != nil {
		t.Errorf("a pinned checksum: got %q, %v; want %s", got, err, short)
	}
}

func FuzzFindChecksum(f *testing.F) {
	f.Add(strings.Repeat("0", 64) + " *a.img\nSHA256 (b) = " + strings.Repeat("F", 64))
	f.Fuzz(func(t *testing.T, list string) {
		if checksum, found := findChecksum(list, "a.img"); found && !pinned.MatchString(checksum) {
			t.Errorf("got %q, want ALGORITHM:HEX", checksum)
		}
	})
}
