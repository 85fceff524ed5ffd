package blob

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	"golang.org/x/crypto/scrypt"
)

// A kdf says how a passphrase becomes the key that encrypts the secret of a key file. One of its
// fields is set.
type kdf struct {
	Scrypt *cost `json:",omitempty"`
	PBKDF2 *cost `json:",omitempty"`
}

type cost struct {
	N          uint32 `json:"n,omitempty"`
	R          uint8  `json:"r,omitempty"`
	P          uint8  `json:"p,omitempty"`
	Iterations uint32 `json:"iter,omitempty"`
	Salt       []byte `json:"salt"`
}

// Limits of what a key file may ask for.
const (
	maxScrypt     = 1 << 23 // n × r × p; 1 GiB of memory
	maxIterations = 1 << 24
	minPassphrase = 5 // bytes
)

func (f *kdf) derive(passphrase string) (*Key, error) {
	var secret []byte
	err := errors.New("the key derivation function is unknown, or its cost is out of range")
	if c := f.Scrypt; c != nil && c.R > 0 && c.P > 0 && int64(c.N)*int64(c.R)*int64(c.P) <= maxScrypt {
		secret, err = scrypt.Key([]byte(passphrase), c.Salt, int(c.N), int(c.R), int(c.P), 32)
	} else if c := f.PBKDF2; c != nil && c.Iterations > 0 && c.Iterations <= maxIterations {
		secret, err = pbkdf2.Key(sha256.New, passphrase, c.Salt, int(c.Iterations), 32)
	}
	if err != nil {
		return nil, fmt.Errorf("kdf: %w", err)
	}
	return NewKey([32]byte(secret))
}

// unwrap decrypts the data of a key file: nonce, tag and ciphertext, as a container has them
// behind its plain header.
func (f *kdf) unwrap(data []byte, passphrase string) ([]byte, error) {
	if len(data) < nonceSize+tagSize {
		return nil, fmt.Errorf("the encryption key file is damaged: its encrypted key has only %d bytes", len(data))
	}
	wrapper, err := f.derive(passphrase)
	if err != nil {
		return nil, err
	}
	secret, err := wrapper.unseal(append(make([]byte, plainHeader), data...))
	if err != nil {
		return nil, errors.New("wrong passphrase")
	}
	return secret, nil
}

// ProtectedFile returns the file of the key under a passphrase. The hint is for everybody to read.
func (k *Key) ProtectedFile(passphrase, hint string) ([]byte, error) {
	if len(passphrase) < minPassphrase {
		return nil, fmt.Errorf("a passphrase must have at least %d characters", minPassphrase)
	}
	f := &kdf{Scrypt: &cost{N: 1 << 16, R: 8, P: 1, Salt: make([]byte, 32)}}
	rand.Read(f.Scrypt.Salt) // never fails
	wrapper, err := f.derive(passphrase)
	if err != nil {
		return nil, err
	}
	container := wrapper.seal(make([]byte, sealedHeader), k.secret[:])
	return k.file(f, container[plainHeader:], hint)
}
