package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

// KeyFile holds the key that encrypts secrets in task files. It is created when the first secret is encrypted.
const KeyFile = "priv/task-secrets.key"

// Sealed starts the key of an encrypted line: "password: x" becomes "sealed password: BASE64".
const Sealed = "sealed "

// NewKey returns the content of a new KeyFile.
func NewKey() []byte { return []byte(rand.Text() + rand.Text() + "\n") }

// public are the keys of a task file that other nodes have to read without the key.
var public = []string{"type", "id", "user", "status"}

// secretLine splits a line of a task file, and reports whether it holds a secret in clear text.
func secretLine(line string) (key, value string, ok bool) {
	key, value, _ = strings.Cut(strings.TrimSpace(line), ":")
	value = strings.TrimSpace(value)
	return key, value, !strings.HasPrefix(key, Sealed) && !slices.Contains(public, key) && len(Parts(strings.TrimSpace(key), value)) > 0
}

// InTask reports whether a task file holds a secret in clear text.
func InTask(content string) bool {
	for line := range strings.Lines(content) {
		if _, _, ok := secretLine(line); ok {
			return true
		}
	}
	return false
}

// SealTask encrypts the lines of a task file that hold secrets.
func SealTask(content string, keyFile []byte) string {
	var b strings.Builder
	for line := range strings.Lines(content) {
		if key, value, ok := secretLine(line); ok {
			box := cipherOf(keyFile).Seal(nil, nil, []byte(value), []byte(key))
			line = Sealed + key + ": " + base64.StdEncoding.EncodeToString(box) + "\n"
		}
		b.WriteString(line)
	}
	return b.String()
}

// Open decrypts the value of a line that SealTask wrote for key.
func Open(key, sealed string, keyFile []byte) (string, error) {
	box, err := base64.StdEncoding.DecodeString(sealed)
	if err == nil {
		box, err = cipherOf(keyFile).Open(nil, nil, box, []byte(key))
	}
	if err != nil {
		return "", fmt.Errorf("%s: the value was not encrypted with the current %s", key, KeyFile)
	}
	return string(box), nil
}

// cipherOf returns AES-256-GCM. Neither constructor fails with a key of 32 bytes.
func cipherOf(keyFile []byte) cipher.AEAD {
	key := sha256.Sum256(keyFile)
	block, _ := aes.NewCipher(key[:])
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}
