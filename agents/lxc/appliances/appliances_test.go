package appliances

import (
	"crypto/sha512"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/fetch/fetchtest"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/dir"
)

func TestMain(m *testing.M) { os.Exit(fetchtest.RunTrustingTLS(m)) }

func write(t *testing.T, name, text string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(name), 0o755)
	if err == nil {
		err = os.WriteFile(name, []byte(text), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

const entry = `Package: small
Version: 1-1
Type: lxc
OS: debian-12
Section: system
Architecture: amd64
Location: system/small_1-1_amd64.tar.gz
Infopage: https://example.org
sha512sum: %x
Description: A small system
 with a second line

Package: pve-web-news
Description: hello
`

// source makes a directory with an index and its template.
func source(t *testing.T) string {
	t.Helper()
	at := t.TempDir()
	write(t, at+"/aplinfo.dat", fmt.Sprintf(entry, sha512.Sum512([]byte("content"))))
	write(t, at+"/system/small_1-1_amd64.tar.gz", "content")
	return at
}

func node(t *testing.T, sources string) (Store, storage.Catalog, string) {
	t.Helper()
	tree, to := pvefs.At(t.TempDir()), t.TempDir()
	write(t, tree.Path(File), sources)
	write(t, tree.Path("storage.cfg"), "dir: local\n\tpath "+to+"\n\tcontent vztmpl\n")
	c := storage.Catalog{Tree: tree, Node: "n1", Run: host.System{}, Locks: t.TempDir(), Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
	return Store{Tree: tree, Dir: t.TempDir()}, c, to + "/template/cache/small_1-1_amd64.tar.gz"
}

func TestDownloadsFromADirectory(t *testing.T) {
	at := source(t)
	s, c, file := node(t, "# ours\n"+at+"/\r\n")
	if err := s.Update(t.Context(), t.Logf); err != nil {
		t.Fatal(err)
	}
	all, err := s.List()
	if err != nil || len(all) != 1 || all[0].Headline != "A small system" || all[0].Name() != "small_1-1_amd64.tar.gz" {
		t.Fatalf("%+v, %v", all, err)
	}
	if err := s.Download(t.Context(), c, "local", all[0].Name(), t.Logf); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != "content" {
		t.Errorf("%q, %v", text, err)
	}
	if err := s.Download(t.Context(), c, "local", "other", t.Logf); err == nil || !strings.Contains(err.Error(), "no such template") {
		t.Errorf("%v", err)
	}
	write(t, at+"/system/small_1-1_amd64.tar.gz", "changed")
	os.Remove(file)
	if err := s.Download(t.Context(), c, "local", all[0].Name(), t.Logf); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("%v", err)
	}
	if left, _ := filepath.Glob(filepath.Dir(file) + "/*"); len(left) != 0 {
		t.Errorf("left: %v", left)
	}
}

// TestServersSign has a server on loopback, whose index counts only with its signature.
func TestServersSign(t *testing.T) {
	for _, program := range []string{"gpg", "gpgv"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	at, home := source(t), t.TempDir()
	os.Chmod(home, 0o700)
	gpg := func(args ...string) {
		t.Helper()
		c := exec.Command("gpg", append([]string{"--homedir", home, "--batch", "--yes", "--passphrase", ""}, args...)...)
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("gpg %v: %v\n%s", args, err, out)
		}
	}
	t.Cleanup(func() { exec.Command("gpgconf", "--homedir", home, "--kill", "all").Run() })
	gpg("--quick-generate-key", "templates@example.org", "ed25519", "sign")
	gpg("--output", home+"/keys.gpg", "--export")
	server := httptest.NewServer(http.FileServer(http.Dir(at)))
	t.Cleanup(server.Close)
	s, _, _ := node(t, server.URL+" "+home+"/keys.gpg\n")
	if err := s.Update(t.Context(), t.Logf); err == nil || !strings.Contains(err.Error(), "no valid signature") {
		t.Errorf("without a signature: %v", err)
	}
	gpg("--armor", "--detach-sign", at+"/aplinfo.dat")
	if err := s.Update(t.Context(), t.Logf); err != nil {
		t.Error(err)
	}
	gpg("--armor", "--output", home+"/keys.asc", "--export")
	armored, _, _ := node(t, server.URL+" "+home+"/keys.asc\n")
	if err := armored.Update(t.Context(), t.Logf); err != nil {
		t.Errorf("with the keys as text: %v", err)
	}
	keyServer := httptest.NewTLSServer(http.FileServer(http.Dir(home)))
	t.Cleanup(keyServer.Close)
	published, _, _ := node(t, server.URL+" "+keyServer.URL+"/keys.gpg\n")
	if err := published.Update(t.Context(), t.Logf); err != nil {
		t.Errorf("with the keys at an https URL: %v", err)
	}
	write(t, at+"/aplinfo.dat", fmt.Sprintf(entry, "forged"))
	if err := published.Update(t.Context(), t.Logf); err == nil || !strings.Contains(err.Error(), "no key in") {
		t.Errorf("a forged index with the keys at an https URL: %v", err)
	}
	if err := s.Update(t.Context(), t.Logf); err == nil || !strings.Contains(err.Error(), "no key in") {
		t.Errorf("a forged index: %v", err)
	}
	if all, err := s.List(); err != nil || len(all) != 1 || all[0].SHA512 == "666f72676564" {
		t.Errorf("the good index is gone: %+v, %v", all, err)
	}
}

func TestBadSourcesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"\nftp://a/b\n": "aplinfo.cfg:2: ftp://a/b is neither", "http://a\n": "followed by the keyring file", "/a b c\n": "at most one keyring file", "": "no source of templates",
		"http://a http://a/keys.gpg\n": "as a path or an https URL",
	} {
		s, _, _ := node(t, text)
		if err := s.Update(t.Context(), t.Logf); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestGoldenMethods(t *testing.T) {
	methodtest.Check(t, Store{}.Methods(storage.Catalog{}, ""), map[string]string{
		"POST /etcpve/nodes/{node}/aplinfo-update": "Proxmox VE updates the index only by pveam",
		"GET /etcpve/template-sources":             "the sources of Proxmox VE are built in",
		"DELETE /etcpve/template-sources":          "the sources of Proxmox VE are built in",
		"POST /etcpve/template-sources":            "the sources of Proxmox VE are built in",
	})
}

func TestProxmoxsIndexComesBeforeThatOfOldReleases(t *testing.T) {
	at := source(t)
	write(t, at+"/aplinfo-pve-9.dat", strings.ReplaceAll(entry, "small", "new"))
	if out, err := exec.Command("gzip", at+"/aplinfo-pve-9.dat").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for line, want := range map[string]string{at: "new", at + "/aplinfo.dat": "small", at + "/aplinfo-pve-9.dat.gz": "new"} {
		s, _, _ := node(t, line)
		if err := s.Update(t.Context(), t.Logf); err != nil {
			t.Fatal(err)
		}
		if all, err := s.List(); err != nil || len(all) != 1 || all[0].address() != at+"/system/"+want+"_1-1_amd64.tar.gz" {
			t.Errorf("%s: %+v, %v; want %s", line, all, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("Package: box\nVersion: 1\nType: lxc\nOS: debian-13\nLocation: system/box_1_amd64.tar.zst\nDescription: a\n b\n")
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := Parse(text, "source")
		for _, a := range all {
			if name := a.Name(); strings.Contains(name, "/") || name == ".." {
				t.Errorf("the template %q would be saved outside of its directory", name)
			}
		}
	})
}
