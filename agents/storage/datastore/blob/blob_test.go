package blob

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
)

func zeroKey(t *testing.T) *Key {
	k, err := NewKey([32]byte{})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// TestVectors compares with values of Proxmox Backup Server's format.
func TestVectors(t *testing.T) {
	none, zero := (*Key)(nil), zeroKey(t)
	for what, pair := range map[string][2]string{
		"container": {hex.EncodeToString(none.Encode([]byte("hello"))), "42ab3807be8370a1" + "86a61036" + "68656c6c6f"},
		"id":        {hex.EncodeToString(zero.id), "1fa7f0ef7eae0e67adbec4219b31d02fbb831d686fda90ea02c47b91c6df888e"},
		"digest":    {zero.Digest([]byte("hello")).String(), "37f15e7496184b229b8bc73a701c70e9183a1ad302d6be19e3857852d937bd3c"},
		"key":       {strings.ReplaceAll(zero.Fingerprint(), ":", ""), "6f10a083b89e3706a0b8cecacc120e9f406e4937e8600d786d420d38fb67de7a"},
		"zeros":     {none.Digest(make([]byte, 4<<20)).String(), "bb9f8df61474d25e71fa00722318cd387396ca1736605e1248821cc0de3d3af8"},
	} {
		if pair[0] != pair[1] {
			t.Errorf("%s: %s, not %s", what, pair[0], pair[1])
		}
	}
}

func TestContainers(t *testing.T) {
	random := make([]byte, 100_000)
	for i, r := 0, rand.New(rand.NewPCG(1, 2)); i < len(random); i++ {
		random[i] = byte(r.Uint32())
	}
	for _, k := range []*Key{nil, zeroKey(t)} {
		for _, content := range [][]byte{nil, []byte("x"), random, make([]byte, MaxSize)} {
			encoded := k.Encode(content)
			got, err := k.Decode(encoded)
			if err != nil || !bytes.Equal(got, content) {
				t.Fatalf("%d bytes, key %v: %v", len(content), k != nil, err)
			}
			if err := Check(encoded, k.Digest(content), len(content)); err != nil {
				t.Error(err)
			}
			encoded[len(encoded)-1] ^= 1
			if _, err := k.Decode(encoded); !errors.Is(err, ErrDamaged) {
				t.Errorf("a changed bit: %v", err)
			}
		}
	}
}

func TestForeignContainers(t *testing.T) {
	sealed := zeroKey(t).Encode([]byte("secret"))
	for _, encoded := range [][]byte{nil, []byte("short"), []byte("something else that is long enough for any header"), sealed[:20], sealed[:44]} {
		if _, err := zeroKey(t).Decode(encoded); !errors.Is(err, ErrDamaged) {
			t.Errorf("%q: %v", encoded, err)
		}
	}
	if _, err := (*Key)(nil).Decode(sealed); err == nil || errors.Is(err, ErrDamaged) {
		t.Errorf("without a key: %v", err)
	}
	other, err := NewKey([32]byte{1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := other.Decode(sealed); err == nil {
		t.Error("another key opens it")
	}
}

func TestKeyFiles(t *testing.T) {
	text, err := GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	if k, err := ParseKey(text); err != nil || !strings.Contains(string(text), k.Fingerprint()) {
		t.Errorf("%s: %v", text, err)
	}
	for _, text := range []string{"", "{}", `{"kdf":{"Scrypt":{}},"data":"AAAA"}`, `{"kdf":null,"data":"AAAA"}`} {
		if _, err := ParseKey([]byte(text)); err == nil {
			t.Errorf("%s is a key", text)
		}
	}
}

func FuzzDecode(f *testing.F) {
	sealing, err := NewKey([32]byte{1})
	if err != nil {
		f.Fatal(err)
	}
	keys := []*Key{nil, sealing}
	for _, key := range keys {
		f.Add(key.Encode([]byte("short")))
		f.Add(key.Encode(make([]byte, 4096)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, key := range keys {
			if _, err := key.Decode(bytes.Clone(data)); err == nil && CheckSum(data) != nil {
				t.Error("a blob with a wrong checksum was decoded")
			}
			if got, err := key.Decode(key.Encode(data)); err != nil || !bytes.Equal(got, data) {
				t.Errorf("got %q, %v; want %q", got, err, data)
			}
		}
	})
}
