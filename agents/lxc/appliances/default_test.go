package appliances

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"etcpve/cfs/layout/pvefs"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
)

func TestTheShippedKeyHasProxmoxsFingerprint(t *testing.T) {
	keys, err := openpgp.ReadArmoredKeyRing(strings.NewReader(Proxmox().Keys))
	if err != nil || len(keys) != 1 {
		t.Fatalf("got %d keys, %v; want one", len(keys), err)
	}
	if got, want := fmt.Sprintf("%X", keys[0].PrimaryKey.Fingerprint), "24B30F06ECC1836A4E5EFECBA7BCD1420BFE778E"; got != want {
		t.Errorf("got the fingerprint %s, want %s", got, want)
	}
}

// sign signs the index in a directory with new keys, and returns the first of them.
func sign(t *testing.T, dir string, signers int) string {
	t.Helper()
	index, err := os.ReadFile(dir + "/aplinfo.dat")
	var first, signatures bytes.Buffer
	for i := range signers {
		key, e := openpgp.NewEntity("templates", "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})
		if err = errors.Join(err, e, openpgp.DetachSign(&signatures, key, bytes.NewReader(index), nil)); i == 0 {
			err = errors.Join(err, key.Serialize(&first))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	write(t, dir+"/aplinfo.dat.asc", signatures.String())
	return first.String()
}

func TestTheDefaultSourceIsContactedOnlyOnRequest(t *testing.T) {
	dir := source(t)
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.FileServer(http.Dir(dir)).ServeHTTP(w, r)
	}))
	defer server.Close()
	s, c, file := node(t, "")
	s.Default = Default{At: server.URL, Owner: "Example Ltd", Keys: sign(t, dir, 2), KeysURL: "/keys.gpg"}
	if err := s.Update(t.Context(), t.Logf); err == nil || !strings.Contains(err.Error(), "no source of templates") {
		t.Errorf("with an empty %s: got %v, want no source", File, err)
	}
	if err := os.Remove(s.Tree.Path(File)); err != nil {
		t.Fatal(err)
	}
	if all, err := s.List(); err != nil || len(all) > 0 || requests.Load() > 0 {
		t.Fatalf("got %v, %v and %d requests before anybody has asked for a template", all, err, requests.Load())
	}

	var said strings.Builder
	if err := s.Download(t.Context(), c, "local", filepath.Base(file), func(format string, args ...any) { fmt.Fprintf(&said, format, args...) }); err != nil {
		t.Fatal(err)
	}
	if content, err := os.ReadFile(file); string(content) != "content" || !strings.Contains(said.String(), "a server of Example Ltd") {
		t.Errorf("got the template %q, %v and the output %q; want its content and the server's owner", content, err, &said)
	}

	sign(t, dir, 1)
	if err := s.Update(t.Context(), t.Logf); err == nil || !strings.Contains(err.Error(), "no key in the built-in keyring") {
		t.Errorf("an index with another signer: got %v, want a refusal", err)
	}
}

func TestEditingTheSourcesBeginsWithTheDefault(t *testing.T) {
	own, preset := source(t), Default{At: "http://127.0.0.1:1", KeysURL: "/keys.gpg"}
	added, removed := Store{Tree: pvefs.At(t.TempDir()), Default: preset}, Store{Tree: pvefs.At(t.TempDir()), Default: preset}
	if err := errors.Join(added.addSource(t.Context(), own), removed.removeSource(t.Context(), preset.At)); err != nil {
		t.Fatal(err)
	}
	if got, err := added.Sources(); err != nil || len(got) != 2 || got[0].At != preset.At || got[1].At != own {
		t.Errorf("after adding a source: got %v, %v; want the default and that one", got, err)
	}
	if got, err := removed.Sources(); err != nil || len(got) != 0 {
		t.Errorf("after removing the default: got %v, %v; want none", got, err)
	}
}
