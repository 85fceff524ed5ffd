package methods

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/storage/datastore/blob"
	"etcpve/cfs/layout/pvefs"
)

// A secret is a setting of some types that goes to a file only root can read.
type secret struct {
	key   string
	types []string
	dir   string // of the file, relative to the tree
	end   string // of its name, after the storage's

	// form is the content of the file, and what storage.cfg says instead, "" for
	// nothing.
	form func(text []byte) (content []byte, shown string, err error)
}

// secrets are all there are. Each plugin looks for its own in the same place.
func secrets() []secret {
	return []secret{
		{key: "password", types: []string{"cifs"}, dir: "priv/storage", end: ".pw", form: credentials},
		{key: "password", types: []string{"pbs", "esxi"}, dir: "priv/storage", end: ".pw", form: line},
		{key: "secret-key", types: []string{"s3"}, dir: "priv/storage", end: ".pw", form: line},
		{key: "encryption-key", types: []string{"datastore", "pbs", "s3"}, dir: "priv/storage", end: ".enc", form: encryptionKey},
		{key: "master-pubkey", types: []string{"datastore", "pbs", "s3"}, dir: "priv/storage", end: ".master.pem", form: publicKey},
		{key: "keyring", types: []string{"rbd"}, dir: "priv/ceph", end: ".keyring", form: keyring},
		{key: "keyring", types: []string{"cephfs"}, dir: "priv/ceph", end: ".secret", form: cephKey},
	}
}

func secretOf(kind, key string) (secret, bool) {
	all := secrets()
	i := slices.IndexFunc(all, func(s secret) bool { return s.key == key && slices.Contains(s.types, kind) })
	if i < 0 {
		return secret{}, false
	}
	return all[i], true
}

func (s secret) filePath(id string) string { return filepath.Join(s.dir, id+s.end) }

// keep writes a secret to its file and returns what storage.cfg says of it.
func (d domain) keep(ctx context.Context, s secret, id, value string) (shown string, err error) {
	text := []byte(value)
	if s.key == "encryption-key" && value == "autogen" {
		if text, err = blob.GenerateKey(); err != nil {
			return "", err
		}
	}
	content, shown, err := s.form(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", s.key, err)
	}
	path := s.filePath(id)
	if err := d.Tree.MkdirAll(filepath.Dir(path)); err != nil {
		return "", err
	}
	if err := s.retire(d.Tree, path); err != nil {
		return "", err
	}
	return shown, d.Tree.Save(path, content)
}

// retire keeps a copy of an encryption key that is about to go, named by its fingerprint: the
// backups that were made with it outlive the setting.
func (s secret) retire(tree pvefs.Tree, path string) error {
	text, err := tree.ReadFile(path)
	if s.key != "encryption-key" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	name := "old"
	if key, err := blob.ParseKey(text); err == nil {
		name = key.ShortFingerprint()
	}
	return tree.Save(path+"."+name, text)
}

// forget removes the file of a secret, of all secrets if key is "".
func (d domain) forget(kind, id, key string) error {
	for _, s := range secrets() {
		if !slices.Contains(s.types, kind) || key != "" && key != s.key {
			continue
		}
		path := s.filePath(id)
		if err := s.retire(d.Tree, path); err != nil {
			return err
		}
		if err := d.Tree.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// credentials is the form of mount.cifs(8).
func credentials(text []byte) ([]byte, string, error) {
	if bytes.ContainsAny(text, "\n") {
		return nil, "", errors.New("the value must be a single line")
	}
	return fmt.Appendf(nil, "password=%s\n", text), "", nil
}

func line(text []byte) ([]byte, string, error) { return append(text, '\n'), "", nil }

// encryptionKey is a key of the backup client. storage.cfg shows which one it
// is.
func encryptionKey(text []byte) ([]byte, string, error) {
	key, err := blob.ParseKey(text)
	if err != nil {
		return nil, "", err
	}
	return text, key.Fingerprint(), nil
}

func publicKey(text []byte) ([]byte, string, error) {
	if !bytes.Contains(text, []byte("-----BEGIN PUBLIC KEY-----")) {
		return nil, "", errors.New("the file is not a public key in PEM format (-----BEGIN PUBLIC KEY-----)")
	}
	return text, "1", nil
}

func keyring(text []byte) ([]byte, string, error) {
	if _, err := keyIn(string(text)); err != nil {
		return nil, "", err
	}
	return text, "", nil
}

// cephKey is the key alone, as the kernel's file system takes it.
func cephKey(text []byte) ([]byte, string, error) {
	key, err := keyIn(string(text))
	return []byte(key + "\n"), "", err
}

// keyIn finds the key in a keyring, or takes the only word there is.
func keyIn(text string) (string, error) {
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(line, "="); ok && strings.TrimSpace(name) == "key" {
			return strings.TrimSpace(value), nil
		}
	}
	if words := strings.Fields(text); len(words) == 1 {
		return words[0], nil
	}
	return "", errors.New("the file is not a Ceph keyring")
}
