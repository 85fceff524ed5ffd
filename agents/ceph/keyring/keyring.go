// Package keyring makes cephx keys and the text of keyrings, and fetches keys from the monitors.
package keyring

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"etcpve/agents/ceph/client"
)

// A Key is the secret of a daemon or client.
type Key struct {
	Entity string
	Secret string `json:"key"`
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

// NewSecret returns a random AES key in Ceph's encoding: type, time of creation, length and key.
func NewSecret() string {
	const aes, length = 1, 16
	secret := binary.LittleEndian.AppendUint16(nil, aes)
	secret = binary.LittleEndian.AppendUint64(secret, uint64(uint32(time.Now().Unix()))) // seconds, and 0 nanoseconds
	secret = binary.LittleEndian.AppendUint16(secret, length)
	return base64.StdEncoding.EncodeToString(append(secret, random(length)...))
}

// NewUUID returns a random UUID.
func NewUUID() string {
	b := random(16)
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// Ensure returns the key of an entity, and creates it with caps if it does not exist.
func Ensure(ctx context.Context, ceph client.Commander, entity string, caps ...string) (Key, error) {
	keys, err := client.Query[[]Key](ctx, ceph, "auth get", client.Args{"entity": entity})
	if errors.Is(err, syscall.ENOENT) {
		keys, err = client.Query[[]Key](ctx, ceph, "auth get-or-create", client.Args{"entity": entity, "caps": caps})
	}
	if err != nil {
		return Key{}, err
	}
	if len(keys) != 1 {
		return Key{}, fmt.Errorf("ceph auth get: got %d keys for %s", len(keys), entity)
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
