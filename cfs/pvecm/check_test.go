package pvecm

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func writeTree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir, tree := filepath.Join(t.TempDir(), "pve"), fstest.MapFS{}
	for name, content := range files {
		tree[name] = &fstest.MapFile{Data: []byte(content)}
	}
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCheckListsDifferences(t *testing.T) {
	dir := writeTree(t, map[string]string{
		".members":                     "not a file of the configuration",
		"datacenter.cfg":               "migration: insecure\n",
		"storage.cfg":                  "dir: local\n\tpath /var/lib/vz\n\ndrbd: linstor\n\tcontroller a\n\nesxi: old\n\tserver s\n\tusername u\n",
		"sdn/route-maps.cfg":           "route-map-entry: a_1\n",
		"firewall/100.fw":              "[OPTIONS]\nenable: 1\n",
		"nodes/a/qemu-server/100.conf": "machine: pc-q35-10.1+pve1\nlater: 1\n\n[s1]\nvmstate: local:100/vm-100-state-s1.raw\n",
		"nodes/a/qemu-server/101.conf": "bios: ovmf\nefidisk0: local:101/vm-101-disk-0.raw,pre-enrolled-keys=1\nscsi0: gone:vm-101-disk-1\n",
		"nodes/a/qemu-server/102.conf": "machine: pc-i440fx-9.2\nmemory: much\n",
	})
	out, code := pvecm(t, "", "check", dir)
	lines, want := strings.Split(strings.TrimSpace(out), "\n"), [][2]string{
		{"datacenter.cfg: ", "firewall-rule-pos: ignore"},
		{"datacenter.cfg:1", "has no effect"},
		{"nodes/a/qemu-server/100.conf: machine", "10.1 is newer than QEMU 10.0"},
		{"nodes/a/qemu-server/100.conf: vmstate", "snapshot 's1'"},
		{"nodes/a/qemu-server/100.conf:2", "later"},
		{"nodes/a/qemu-server/101.conf: efidisk0", "Secure Boot"},
		{"nodes/a/qemu-server/101.conf: efidisk0", "converted"},
		{"nodes/a/qemu-server/101.conf:3", "'gone' does not exist"},
		{"nodes/a/qemu-server/102.conf:2", "cannot be saved"},
		{"sdn/route-maps.cfg", "not supported"},
		{"storage.cfg:4", "drbd"},
		{"storage.cfg:7", "esxi cannot be used"},
		{"see etcpve-switch(7)", ""},
	}
	if code != exitDifferences || len(lines) != len(want) {
		t.Fatalf("got exit code %d and %d lines, want %d and %d:\n%s", code, len(lines), exitDifferences, len(want), out)
	}
	for i, w := range want {
		if !strings.HasPrefix(lines[i], w[0]) || !strings.Contains(lines[i], w[1]) {
			t.Errorf("got %q, want %q", lines[i], w)
		}
	}
}

func TestCheckPassesAnOrdinaryTreeAndRefusesAnotherDirectory(t *testing.T) {
	dir := writeTree(t, map[string]string{"nodes/a/qemu-server/100.conf": "machine: q35\nscsi0: local:100/vm-100-disk-0.raw\n"})
	if out, code := pvecm(t, "", "check", dir); code != 0 {
		t.Errorf("exit code %d: %s", code, out)
	}
	if out, code := pvecm(t, "", "check", filepath.Dir(dir)); code != 255 || !strings.Contains(out, "is not a copy of /etc/pve") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestCheckReadsADatabaseOfProxmoxVEWithoutChangingIt(t *testing.T) {
	original, err := os.ReadFile("../../../shared/oracle/adopt/config.db")
	if err != nil {
		t.Skipf("golden data not on this machine: %v", err)
	}
	dir := writeTree(t, map[string]string{"config.db": string(original)})
	out, code := pvecm(t, "", "check", filepath.Join(dir, "config.db"))
	if code != exitDifferences || !strings.Contains(out, "firewall-rule-pos") {
		t.Errorf("exit code %d: %s", code, out)
	}
	t.Log(out)
	now, _ := os.ReadFile(filepath.Join(dir, "config.db"))
	if entries, _ := os.ReadDir(dir); len(entries) != 1 || !bytes.Equal(now, original) {
		t.Errorf("the database was changed, or files were made beside it: %v", entries)
	}
}
