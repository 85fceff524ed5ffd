package storage

import (
	"errors"
	"os"
	"slices"
	"testing"
)

func TestACopyOfCephsConfigNamesACopyOfTheKey(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	conf, key := from+"/ceph.conf", from+"/ceph.client.admin.keyring"
	const global = "[global]\n\tmon_host = 192.0.2.1\n[client]\n"
	if err := errors.Join(os.WriteFile(conf, []byte(global+"\tkeyring = "+from+"/$cluster.$name.keyring\n"), 0o600), os.WriteFile(key, []byte("key"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := CephKeyrings(conf, "admin"); !slices.Equal(got, []string{key}) {
		t.Errorf("keyrings %q, want %s", got, key)
	}
	copied, err := CopyCephConfig(conf, "admin", to)
	text, _ := os.ReadFile(copied)
	secret, _ := os.ReadFile(to + "/ceph.conf.admin.keyring")
	if want := global + "\tkeyring = " + from + "/$cluster.$name.keyring\n\n[client.admin]\n\tkeyring = " + to + "/ceph.conf.admin.keyring\n"; err != nil || string(text) != want || string(secret) != "key\n" {
		t.Errorf("copy %q with the key %q, %v; want %q", text, secret, err, want)
	}
}
