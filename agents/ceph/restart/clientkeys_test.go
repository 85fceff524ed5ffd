package restart

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/keyring"
	"etcpve/agents/ceph/storagecfg"
	"etcpve/cfs/layout/pvefs"
)

func TestOnlyTheNodesOwnKeysAreReplaced(t *testing.T) {
	storages := []storagecfg.Storage{
		{ID: "vm", Type: "rbd", User: "storage-vm"}, {ID: "shared", Type: "rbd", User: "k8s"},
		{ID: "far", Type: "rbd", User: "storage-far", External: true}, {ID: "local", Type: "dir", User: "admin"},
	}
	var got []string
	for _, k := range ownClients([]string{"client.admin", "client.bootstrap-osd", "client.k8s", "client.osd-lockbox.1", "client.storage-far", "client.storage-vm", "osd.0"}, storages) {
		got = append(got, k.entity)
		for _, s := range k.storages {
			got = append(got, s.ID)
		}
	}
	if want := []string{"client.admin", "client.bootstrap-osd", "client.storage-vm", "vm"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachCopyOfAKeyIsReplaced(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	files := map[string][2]string{ // before and after
		"priv/ceph.client.admin.keyring": {"[client.admin]\n\tkey = OLD\n\tcaps mon = \"allow *\"\n", "[client.admin]\n\tkey = NEW\n\tcaps mon = \"allow *\"\n"},
		"priv/ceph.mon.keyring":          {"[mon.]\n\tkey = MON\n[client.admin]\n\tkey = OLD\n", "[mon.]\n\tkey = MON\n[client.admin]\n\tkey = NEW\n"},
		"priv/ceph/files.secret":         {"OLD\n", "NEW\n"},
		"priv/ceph/near.keyring":         {"[client.admin]\n\tkey = OLD\n", "[client.admin]\n\tkey = NEW\n"},
		"priv/ceph/far.keyring":          {"[client.admin]\n\tkey = FAR\n", "[client.admin]\n\tkey = FAR\n"},
	}
	for name, contents := range files {
		path := tree.Path(name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(contents[0]), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	k := clientKey{adminEntity, []storagecfg.Storage{{ID: "files", Type: "cephfs"}, {ID: "keyless", Type: "rbd"}}}
	if err := saveCopies(t.Context(), tree, slices.Concat(k.files(), filesWithSecret(tree, "OLD")), keyring.Key{Entity: adminEntity, Secret: "NEW"}); err != nil {
		t.Fatal(err)
	}
	files["priv/ceph/keyless.keyring"] = [2]string{}
	for name, contents := range files {
		if got, _ := os.ReadFile(tree.Path(name)); string(got) != contents[1] {
			t.Errorf("%s has %q, want %q", name, got, contents[1])
		}
	}
}

func TestSessionsOfTheAgentsDoNotHoldAKey(t *testing.T) {
	kernel := session{Entity: adminEntity, OSDEpoch: 9}
	kernel.Address.Addr = "192.0.2.1:0"
	sessions := []session{kernel, {Entity: adminEntity}, {Entity: adminEntity, Host: client.OwnHost}, {Entity: adminEntity, Host: "n2"}, {Entity: "osd.0", Host: "n3"}}
	if got, want := foreignHosts(sessions, adminEntity), []string{"192.0.2.1", "n2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
