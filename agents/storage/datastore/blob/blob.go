// Package blob encodes the blobs and chunks of a datastore, with a checksum and optional compression
// and encryption. It also computes chunk digests and reads and writes key files.
package blob

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"etcpve/agents/storage/libzstd"
)

// MaxSize is the most that a blob or chunk holds, in bytes of content.
const MaxSize = 16 << 20

// MaxEncoded is the longest container.
const MaxEncoded = MaxSize + sealedHeader

// Containers begin with a magic number and a CRC-32 of what comes after the header.
// That of a sealed one has the nonce and the tag of AES-GCM, too.
const (
	plainHeader  = 8 + 4
	sealedHeader = plainHeader + nonceSize + tagSize
)

type magic [8]byte

var (
	plain            = magic{0x42, 0xab, 0x38, 0x07, 0xbe, 0x83, 0x70, 0xa1}
	compressed       = magic{0x31, 0xb9, 0x58, 0x42, 0x6f, 0xb6, 0xa3, 0x7f}
	sealed           = magic{0x7b, 0x67, 0x85, 0xbe, 0x22, 0x2d, 0x4c, 0xf0}
	compressedSealed = magic{0xe6, 0x59, 0x1b, 0xbf, 0x0b, 0xbf, 0xd8, 0x0b}
)

// ErrDamaged is what every error about a container's bytes is.
var ErrDamaged = errors.New("damaged")

// A Digest is a SHA-256: of a chunk's content, of an index or of a blob.
type Digest [32]byte

// String returns it in hexadecimal digits.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// ParseDigest reads what String returns.
func ParseDigest(text string) (d Digest, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(d) {
		return d, fmt.Errorf("%q is not a SHA-256 digest", text)
	}
	return Digest(b), nil
}

// maxEncoders limits the cores that compression takes from the guests of a large node.
const maxEncoders = 6

var (
	// The container has a checksum of its own.
	encoder = libzstd.NewEncoder(min(runtime.GOMAXPROCS(0), maxEncoders), false)
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(MaxSize), zstd.WithDecoderConcurrency(0))
		if err != nil {
			panic(err)
		}
		return d
	})
)

// Encode puts content into a container, which nobody reads without the key unless
// that is nil.
func (k *Key) Encode(content []byte) []byte { return k.EncodeInto(nil, content) }

// EncodeInto is Encode with the memory of a buffer, if that is large enough.
func (k *Key) EncodeInto(buffer, content []byte) []byte {
	header, kind := plainHeader, [2]magic{plain, compressed}
	if k != nil {
		header, kind = sealedHeader, [2]magic{sealed, compressedSealed}
	}
	buffer = slices.Grow(buffer[:0], header+libzstd.MaxFrameSize(len(content))+tagSize)[:header]
	body, m := content, kind[0]
	if !looksRandom(content) {
		// Compression fails only for lack of memory. The content is then stored as it is.
		if packed, err := encoder.AppendFrame(buffer, content); err == nil && len(packed)-header < len(content) {
			buffer, body, m = packed[:header], packed[header:], kind[1]
		}
	}
	copy(buffer, m[:])
	var out []byte
	switch {
	case k != nil:
		out = k.seal(buffer, body)
	case m == compressed:
		out = buffer[:header+len(body)]
	default:
		out = append(buffer, body...)
	}
	binary.LittleEndian.PutUint32(out[8:], crc32.ChecksumIEEE(out[header:]))
	return out
}

// Decode returns the content of a container. Only a sealed one needs the key.
func (k *Key) Decode(encoded []byte) ([]byte, error) {
	m, body, err := open(encoded)
	if err != nil {
		return nil, err
	}
	if m == sealed || m == compressedSealed {
		if k == nil {
			return nil, errors.New("the backup is encrypted, but the storage has no encryption key")
		}
		if body, err = k.unseal(encoded); err != nil {
			return nil, err
		}
	}
	if m == plain || m == sealed {
		return bytes.Clone(body), nil
	}
	content, err := decoder().DecodeAll(body, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return content, nil
}

// open proves the checksum of a container.
func open(encoded []byte) (m magic, body []byte, err error) {
	if len(encoded) < plainHeader || len(encoded) > MaxEncoded {
		return m, nil, fmt.Errorf("%w: a backup file or chunk cannot have %d bytes", ErrDamaged, len(encoded))
	}
	copy(m[:], encoded)
	header := plainHeader
	switch m {
	case plain, compressed:
	case sealed, compressedSealed:
		header = sealedHeader
	default:
		return m, nil, fmt.Errorf("%w: a backup file or chunk starts with the unknown type %x", ErrDamaged, m)
	}
	if len(encoded) < header {
		return m, nil, fmt.Errorf("%w: a backup file or chunk is truncated", ErrDamaged)
	}
	if said, is := binary.LittleEndian.Uint32(encoded[8:]), crc32.ChecksumIEEE(encoded[header:]); said != is {
		return m, nil, fmt.Errorf("%w: its checksum is %08x, expected %08x", ErrDamaged, is, said)
	}
	return m, encoded[header:], nil
}

// CheckSum proves that a container is as it was made, whatever is in it.
func CheckSum(encoded []byte) error {
	_, _, err := open(encoded)
	return err
}

// Sealed reports whether a container is encrypted.
func Sealed(encoded []byte) bool {
	return bytes.HasPrefix(encoded, sealed[:]) || bytes.HasPrefix(encoded, compressedSealed[:])
}

// Check proves what can be proved of a chunk without a key: its checksum and, if it is
// not encrypted, its digest. Size is that of the content, 0 if it is not known.
func Check(encoded []byte, digest Digest, size int) error {
	if Sealed(encoded) {
		_, _, err := open(encoded)
		return err
	}
	var none *Key
	content, err := none.Decode(encoded)
	if err != nil {
		return err
	}
	if size != 0 && len(content) != size {
		return fmt.Errorf("%w: it has %d bytes, expected %d", ErrDamaged, len(content), size)
	}
	if is := none.Digest(content); is != digest {
		return fmt.Errorf("%w: its content has the digest %s", ErrDamaged, is)
	}
	return nil
}
