package blob

import (
	"crypto/rand"
	"crypto/rsa"
	"strings"
	"testing"
)

// TestMasterKey: its owner has the key back.
func TestMasterKey(t *testing.T) {
	master, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	key, err := NewKey([32]byte{7})
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := key.SealFor(&master.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	//lint:ignore SA1019 the form has no other padding
	text, err := rsa.DecryptPKCS1v15(nil, master, sealed)
	if err != nil {
		t.Fatal(err)
	}
	if back, err := ParseKey(text); err != nil || back.Fingerprint() != key.Fingerprint() {
		t.Errorf("%s: %v", text, err)
	}
}

// TestPassphrases opens the key of zeros from files that were encrypted with OpenSSL.
func TestPassphrases(t *testing.T) {
	say := func(passphrase string) func(string) (string, error) {
		return func(string) (string, error) { return passphrase, nil }
	}
	for _, text := range []string{
		`{"kdf":{"Scrypt":{"n":1024,"r":8,"p":1,"salt":"c2FsdA=="}},"data":"AQEBAQEBAQEBAQEBAQEBAUl7Z0UJIzjI3eKD10lfM7Yn8aLLNDYzJWN7CPjvC5+6S5+8BSRGfDJEtfVw6/w1PQ=="}`,
		`{"kdf":{"PBKDF2":{"iter":1000,"salt":"c2FsdA=="}},"data":"AQEBAQEBAQEBAQEBAQEBAQoePrJxTXCtjXfZAA4JV1dZ6+zySocWNjnLPDGjZrWaezmnZkaV/hMLrQcnNpsY1w=="}`,
	} {
		if k, err := UnlockKey([]byte(text), say("secret")); err != nil || k.secret != [32]byte{} {
			t.Errorf("%s: %v", text, err)
		}
		if _, err := UnlockKey([]byte(text), say("other")); err == nil || err.Error() != "key file: wrong passphrase" {
			t.Errorf("%s: %v", text, err)
		}
		greedy := strings.NewReplacer("1024", "1073741824", "1000", "4000000000").Replace(text)
		if _, err := UnlockKey([]byte(greedy), say("secret")); err == nil || !strings.Contains(err.Error(), "out of range") {
			t.Errorf("%s: %v", greedy, err)
		}
	}
}
