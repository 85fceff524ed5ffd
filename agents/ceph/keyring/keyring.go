// Package keyring gets cephx keys from Ceph, and writes the text of keyrings.
package keyring

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"etcpve/agents/ceph/client"
	"etcpve/agents/ceph/daemon"
)

// A Key is the secret of a daemon or client.
type Key struct {
	Entity  string
	Secret  string            `json:"key"`
	Pending string            `json:"pending_key"` // the secret that will replace it, if any
	Caps    map[string]string // its rights, by the type of daemon
}

// String returns a keyring with the key.
func (k Key) String() string { return Format(k.Entity, k.Secret, nil) }

// Format returns the entry of a keyring. Caps are pairs of a type of daemon and the rights there.
func Format(entity, secret string, caps []string) string {
	text := fmt.Sprintf("[%s]\n\tkey = %s\n", entity, secret)
	for pair := range slices.Chunk(caps, 2) {
		text += fmt.Sprintf("\tcaps %s = \"%s\"\n", pair[0], pair[1])
	}
	return text
}

// NewSecret has the installed Ceph make a key, of the type that its monitors allow by default.
func NewSecret(ctx context.Context, m *daemon.Machine) (string, error) {
	output, err := m.Exec(ctx, "ceph-authtool", "--gen-print-key")
	return strings.TrimSpace(string(output)), err
}

// IsOld reports whether a secret has the type aes. Ceph's encoding begins with the number of the type.
func IsOld(secret string) bool {
	decoded, _ := base64.StdEncoding.DecodeString(secret) // what is no key has no type
	return bytes.HasPrefix(decoded, []byte{1, 0})
}

// Ensure returns the key of an entity, and creates it with caps if it does not exist.
func Ensure(ctx context.Context, ceph client.Commander, entity string, caps ...string) (Key, error) {
	return EnsureOfType(ctx, ceph, entity, "", caps...)
}

// EnsureOfType is Ensure with a type for a new key. With "", the monitors choose.
func EnsureOfType(ctx context.Context, ceph client.Commander, entity, keyType string, caps ...string) (Key, error) {
	key, err := Get(ctx, ceph, entity)
	if !errors.Is(err, syscall.ENOENT) {
		return key, err
	}
	args := client.Args{"entity": entity, "caps": caps}
	if keyType != "" {
		args["key_type"] = keyType
	}
	return queryKey(ctx, ceph, "auth get-or-create", args)
}

// Get returns the key that the monitors have for an entity.
func Get(ctx context.Context, ceph client.Commander, entity string) (Key, error) {
	return queryKey(ctx, ceph, "auth get", client.Args{"entity": entity})
}

// Stage returns a second key for an entity, of the preferred type. The monitors accept both keys
// until the second one is used.
func Stage(ctx context.Context, ceph client.Commander, entity string) (Key, error) {
	key, err := queryKey(ctx, ceph, "auth get-or-create-pending", client.Args{"entity": entity})
	return Key{Entity: entity, Secret: key.Pending}, err
}

func queryKey(ctx context.Context, ceph client.Commander, prefix string, args client.Args) (Key, error) {
	keys, err := client.Query[[]Key](ctx, ceph, prefix, args)
	if err != nil {
		return Key{}, err
	}
	if len(keys) != 1 {
		return Key{}, fmt.Errorf("ceph %s: got %d keys for %s", prefix, len(keys), args["entity"])
	}
	return keys[0], nil
}

// Delete removes the key of an entity from the monitors.
func Delete(ctx context.Context, ceph client.Commander, entity string) error {
	_, err := ceph.Run(ctx, client.Command{Prefix: "auth del", Args: client.Args{"entity": entity}})
	if errors.Is(err, syscall.ENOENT) {
		return nil
	}
	return err
}
