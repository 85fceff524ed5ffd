package clusterbackup

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/prune"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/memory"
	plugin "etcpve/plugins/storage/datastore"
)

// withoutPmxcfs runs real programs, except that "pvecm backup" writes a fixed text.
type withoutPmxcfs struct{ database string }

func (r withoutPmxcfs) Run(ctx context.Context, c host.Command) ([]byte, error) {
	if c.Argv[0] == "pvecm" {
		return nil, os.WriteFile(c.Argv[2], []byte(r.database), 0o600)
	}
	return host.System{}.Run(ctx, c)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(root, name)
		check(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
	}
}

func newNode(t *testing.T) (Node, target) {
	key, err := blob.GenerateKey()
	check(t, err)
	root := t.TempDir()
	put(t, root, map[string]string{
		"etc/pve/storage.cfg":            "datastore: vault\n\tpath " + memory.Dir(t) + "\n",
		"etc/pve/priv/storage/vault.enc": string(key),
		"etc/ssh/ssh_host_ed25519_key":   "old key", "etc/fstab": "old disks", "var/lib/pve-cluster/config.db": "",
	})
	tree := pvefs.At(filepath.Join(root, "etc/pve"))
	n := Node{storage.Catalog{Tree: tree, Node: "n1", Plugins: map[string]storage.Plugin{"datastore": plugin.New(tree)}}, withoutPmxcfs{"the tree"}, root}
	to, err := n.openTarget(t.Context(), "vault")
	check(t, err)
	return n, to
}

func snapshot(node string, day int) datastore.Snapshot {
	return datastore.Snapshot{Type: "host", ID: prune.ClusterGroup + node, Time: time.Date(2026, 1, day, 12, 0, 0, 0, time.UTC)}
}

func TestOnlyPortableFilesAreInstalled(t *testing.T) {
	n, to := newNode(t)
	check(t, n.backUp(t.Context(), to, snapshot("n1", 1)))
	put(t, n.Root, map[string]string{"etc/ssh/ssh_host_ed25519_key": "new key", "etc/fstab": "new disks"})
	check(t, n.backUp(t.Context(), to, snapshot("n1", 2)))
	choice, err := n.ChooseFiles(t.Context(), "vault", snapshot("n1", 1).Time)
	check(t, err)
	u, err := n.Unpack(t.Context(), "vault", choice)
	check(t, err)
	_, err = n.InstallFiles(t.Context(), u)
	check(t, err)
	for path, want := range map[string]string{
		n.Root + "/etc/ssh/ssh_host_ed25519_key": "old key", u.Dir + "/replaced/etc/ssh/ssh_host_ed25519_key": "new key",
		n.Root + "/etc/fstab": "new disks", u.Dir + "/etc/fstab": "old disks", u.Dir + "/" + treeFile: "the tree", u.Dir + "/etc/pve/storage.cfg": "",
	} {
		if got, _ := os.ReadFile(path); string(got) != want {
			t.Errorf("%s has %q, want %q", path, got, want)
		}
	}
	if info, err := os.Stat(n.Root + "/etc/ssh/ssh_host_ed25519_key"); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the restored key: %v, %v; want the mode 0600", info, err)
	}
}

func TestPruningKeepsProtectedBackupsAndThoseOfOtherNodes(t *testing.T) {
	n, to := newNode(t)
	for _, s := range []datastore.Snapshot{snapshot("n2", 1), snapshot("n1", 2), snapshot("n1", 3), snapshot("n1", 4)} {
		check(t, n.backUp(t.Context(), to, s))
	}
	check(t, to.Protect(t.Context(), snapshot("n1", 2), true))
	check(t, n.prune(t.Context(), to, storage.Retention{"keep-last": 1}, t.Logf))
	all, err := n.List(t.Context(), "vault")
	check(t, err)
	var days []int
	for _, b := range all {
		days = append(days, b.Time.Day())
	}
	if want := []int{1, 2, 4}; !slices.Equal(days, want) {
		t.Errorf("the backups of the days %v are left, want %v", days, want)
	}
}

func TestBackupsThatAreRefused(t *testing.T) {
	n, to := newNode(t)
	refused := func(want string) {
		t.Helper()
		for _, choose := range []func(context.Context, string, time.Time) (Choice, error){n.ChooseFiles, n.ChooseCluster} {
			choice, err := choose(t.Context(), "vault", time.Time{})
			if err == nil {
				_, err = n.Unpack(t.Context(), "vault", choice)
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want one with %q", err, want)
			}
		}
	}
	refused("no such backup of the node n1")
	other := to
	other.key = nil
	check(t, n.backUp(t.Context(), other, snapshot("n1", 1)))
	refused("is not signed")
	other.key, _ = blob.NewKey([32]byte{1})
	check(t, n.backUp(t.Context(), other, snapshot("n1", 2)))
	refused("the backup needs the key")
	refused("--encryption-key FILE")
	b, err := datastore.Create(t.Context(), to, snapshot("n1", 3), to.key)
	check(t, err)
	check(t, errors.Join(b.Blob(t.Context(), headerFile, []byte(`{"format":2}`)), b.Finish(t.Context(), "")))
	refused("has format 2")
	check(t, os.Remove(n.Tree.Path("priv/storage/vault.enc")))
	refused("has no encryption-key")
}

// authority returns a new certificate of the CA with one of several keys.
func authority(t *testing.T, seed byte) string {
	key := ed25519.NewKeyFromSeed(slices.Repeat([]byte{seed}, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	check(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestTheTreeComesFromTheClustersNewestBackup(t *testing.T) {
	n, to := newNode(t)
	for day, c := range []struct {
		node    string
		cluster byte
	}{{"n1", 1}, {"n1", 1}, {"n2", 1}, {"n3", 1}, {"stranger", 2}, {"stranger", 2}} {
		text := fmt.Sprint(c.node, " on ", day+1)
		n.Runner = withoutPmxcfs{text}
		put(t, n.Root, map[string]string{"etc/pve/pve-root-ca.pem": authority(t, c.cluster), "etc/fstab": text})
		check(t, n.backUp(t.Context(), to, snapshot(c.node, day+1)))
	}
	for _, c := range []struct {
		at          time.Time
		tree, files string
		newer       int
	}{
		{time.Time{}, "n3 on 4", "n1 on 2", 1},
		{snapshot("", 3).Time, "n2 on 3", "n1 on 2", 0},
		{snapshot("", 1).Time, "n1 on 1", "n1 on 1", 0},
	} {
		choice, err := n.ChooseCluster(t.Context(), "vault", c.at)
		check(t, err)
		u, err := n.Unpack(t.Context(), "vault", choice)
		check(t, err)
		tree, _ := os.ReadFile(filepath.Join(u.Dir, treeFile))
		files, _ := os.ReadFile(filepath.Join(u.Dir, "etc/fstab"))
		if string(tree) != c.tree || string(files) != c.files || len(choice.Newer) != c.newer {
			t.Errorf("got the tree of %q, the files of %q and the newer backups %v; want %+v", tree, files, choice.Newer, c)
		}
	}
	if choice, err := n.ChooseCluster(t.Context(), "vault", snapshot("", 5).Time); err == nil {
		t.Errorf("the time of another cluster's backup: got %s, want an error", choice.Tree)
	}
}

func TestARestoredUpdateIsPaused(t *testing.T) {
	n := Node{Catalog: storage.Catalog{Tree: pvefs.At(t.TempDir())}}
	path := n.Tree.Path("maintenance.cfg")
	if err := n.pauseUpdate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("a tree without maintenance.cfg has got one")
	}
	e1, e2 := os.WriteFile(path, []byte("update: a\n\treboot always\n"), 0o640), n.pauseUpdate(t.Context())
	got, e3 := os.ReadFile(path)
	if err := errors.Join(e1, e2, e3); err != nil || !strings.Contains(string(got), "\tpause 1\n") {
		t.Errorf("got %q, %v; want a pause", got, err)
	}
}
