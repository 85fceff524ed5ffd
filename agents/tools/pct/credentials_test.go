package pct

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

const publicKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM+9QHr4tTmEgM0bvFzxPdgWfRhmwoADyq93Vo/4O0lz test\n"

func TestKeysAreReadFromAFileAndThePasswordIsAskedFor(t *testing.T) {
	file := filepath.Join(t.TempDir(), "id.pub")
	if err := os.WriteFile(file, []byte(publicKey), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, given := range []string{file, publicKey} {
		v := schema.Values{"ssh-public-keys": given, "password": ""}
		err := readCredentials(t.Context(), &cli.Call{In: strings.NewReader("secret\n"), Err: io.Discard}, v)
		if err != nil || v["ssh-public-keys"] != publicKey || v["password"] != "secret" {
			t.Errorf("%q: %v, %v", given, v, err)
		}
	}
	p := newNode(t)
	for options, want := range map[string]string{
		"--ssh-public-keys " + file + ".gone":                          "no such file or directory",
		"--ssh-public-keys " + p.Tree.Dir() + "/nodes/n2/lxc/102.conf": "line 1 is not a public key",
		"--password --start":                                           "password: no input is available to prompt for it",
	} {
		if got := run(t, p, "create 105 "+file+" "+options); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", options, got, want)
		}
	}
}
