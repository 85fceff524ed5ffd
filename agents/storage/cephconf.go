package storage

import (
	"os"
	"path/filepath"
	"strings"

	"etcpve/cfs/format/cephconf"
)

// defaultKeyrings are where Ceph looks if the configuration names none.
const defaultKeyrings = "/etc/ceph/$cluster.$name.keyring,/etc/ceph/$cluster.keyring,/etc/ceph/keyring"

// CephKeyrings returns the existing keyring files that a configuration offers a client.
func CephKeyrings(conf, user string) (paths []string) {
	text, _ := os.ReadFile(conf) // librbd reports one that cannot be read
	var lists []string
	for _, option := range cephconf.Parse(string(text)).Options() {
		if option.Key == "keyring" {
			lists = append(lists, option.Value)
		}
	}
	if len(lists) == 0 {
		lists = []string{defaultKeyrings}
	}
	variables := map[string]string{"cluster": "ceph", "type": "client", "id": user, "name": "client." + user}
	for path := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		path = os.Expand(strings.TrimSpace(path), func(name string) string { return variables[name] })
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			paths = append(paths, path)
		}
	}
	return paths
}

// CopyCephConfig writes a configuration and its keys into a directory, for a program that cannot read them
// where they are. It returns the path of the copy, which has the name of the original.
func CopyCephConfig(conf, user, dir string) (string, error) {
	text, err := os.ReadFile(conf)
	if err != nil {
		return "", err
	}
	var keys []byte
	for _, path := range CephKeyrings(conf, user) {
		content, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		keys = append(append(keys, content...), '\n')
	}
	copied := filepath.Join(dir, filepath.Base(conf))
	keyring := copied + "." + filepath.Base(user) + ".keyring"
	if err := os.WriteFile(keyring, keys, 0o600); err != nil {
		return "", err
	}
	file := cephconf.Parse(string(text))
	file.Set("client."+user, "keyring", keyring) // the most specific section wins
	return copied, os.WriteFile(copied, []byte(file.String()), 0o600)
}
