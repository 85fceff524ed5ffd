package pveam

import (
	"crypto/sha512"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/lxc/appliances"
	"etcpve/agents/storage"
	"etcpve/cfs/cli/clitest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/dir"
)

func TestGenerated(t *testing.T) { clitest.Generated(t, New(Node{})) }

// TestGoldenCommands compares the whole table with that of Proxmox VE.
func TestGoldenCommands(t *testing.T) { clitest.Check(t, New(Node{}), nil) }

func TestTemplatesAreListedAndRemoved(t *testing.T) {
	tree, at, source := pvefs.At(t.TempDir()), t.TempDir(), t.TempDir()
	for name, text := range map[string]string{
		tree.Path("storage.cfg"):          "dir: local\n\tpath " + at + "\n\tcontent vztmpl\n",
		tree.Path("aplinfo.cfg"):          source + "\n",
		source + "/aplinfo.dat":           fmt.Sprintf("Package: a\nVersion: 1\nType: lxc\nOS: debian\nsha512sum: %x\n", sha512.Sum512(nil)),
		at + "/template/cache/b-1.tar.gz": strings.Repeat("x", 1<<20),
	} {
		err := os.MkdirAll(filepath.Dir(name), 0o755)
		if err == nil {
			err = os.WriteFile(name, []byte(text), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c := storage.Catalog{Tree: tree, Node: "n1", Run: host.System{}, Locks: t.TempDir(), Plugins: map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}}
	tool := New(Node{Catalog: c, Templates: appliances.Store{Tree: tree, Dir: t.TempDir()}})
	for _, step := range [][2]string{
		{"available", "the list of templates is empty: run 'pveam update'\n0"},
		{"update", source + " is up to date\n0"},
		{"available", fmt.Sprintf("%-15s %-60s amd64\n0", "system", "debian-a_1_amd64.tar.gz")},
		{"available --section mail", "0"},
		{"list local", fmt.Sprintf("%-60s SIZE  \n%-60s 1.00MB\n0", "NAME", "local:vztmpl/b-1.tar.gz")},
		{"remove local:vztmpl/b-1.tar.gz", "0"},
		{"list local", fmt.Sprintf("%-60s SIZE  \n0", "NAME")},
	} {
		var out, errs strings.Builder
		code := tool.Run(t.Context(), strings.Fields(step[0]), nil, &out, &errs)
		if got := fmt.Sprintf("%s%s%d", out.String(), errs.String(), code); got != step[1] {
			t.Errorf("pveam %s:\n%s\nwant\n%s", step[0], got, step[1])
		}
	}
}
