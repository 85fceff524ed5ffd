// Package manifest reads and writes index.json.blob, the signed list of a snapshot's files and
// checksums. It preserves unknown fields.
package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/storage/datastore/blob"
)

// Name is that of the manifest among a snapshot's files.
const Name = "index.json.blob"

// How the content of a file is kept from others.
const (
	None    = "none"
	Encrypt = "encrypt"
)

// A Manifest is what a snapshot says of itself.
type Manifest struct {
	Type        string      `json:"backup-type"`
	ID          string      `json:"backup-id"`
	Time        int64       `json:"backup-time"`
	Files       []File      `json:"files"`
	Signature   *string     `json:"signature"`
	Unprotected Unprotected `json:"unprotected"`
}

// A File of a snapshot. Of an index, the size is that of the content; of a blob, size
// and checksum are those of the container.
type File struct {
	Name  string `json:"filename"`
	Crypt string `json:"crypt-mode"`
	Size  int64  `json:"size"`
	Sum   string `json:"csum"`
}

// Unprotected is what may be changed later, for the signature does not cover it.
type Unprotected struct {
	Fingerprint string  `json:"key-fingerprint,omitempty"`
	Notes       string  `json:"notes,omitempty"`
	Verify      *Result `json:"verify_state,omitempty"`
}

// A Result is what was found when all chunks were read.
type Result struct {
	UPID  string `json:"upid"`
	State string `json:"state"` // ok or failed
}

// File returns the entry of a file.
func (m *Manifest) File(name string) (File, bool) {
	for _, f := range m.Files {
		if f.Name == name {
			return f, true
		}
	}
	return File{}, false
}

// Size returns the bytes of all content.
func (m *Manifest) Size() (n int64) {
	for _, f := range m.Files {
		n += f.Size
	}
	return n
}

// Encode returns the text, signed if there is a key.
func (m Manifest) Encode(key *blob.Key) ([]byte, error) {
	if key != nil {
		text, err := json.Marshal(m)
		if err != nil {
			return nil, err
		}
		signature, err := sign(text, key)
		if err != nil {
			return nil, err
		}
		m.Signature, m.Unprotected.Fingerprint = &signature, key.Fingerprint()
	}
	return json.MarshalIndent(m, "", "  ")
}

// sign covers all but the signature and what is unprotected: keys sorted, no blanks.
func sign(text []byte, key *blob.Key) (string, error) {
	var all map[string]any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&all); err != nil {
		return "", err
	}
	delete(all, "unprotected")
	delete(all, "signature")
	var canonical bytes.Buffer
	e := json.NewEncoder(&canonical)
	e.SetEscapeHTML(false)
	if err := e.Encode(all); err != nil {
		return "", err
	}
	return key.Sign(bytes.TrimSuffix(canonical.Bytes(), []byte("\n"))).String(), nil
}

// Parse reads a manifest. With a key, it must be signed with that key, unless it is not
// signed at all.
func Parse(text []byte, key *blob.Key) (*Manifest, error) {
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if key == nil || m.Signature == nil {
		return &m, nil
	}
	if f := m.Unprotected.Fingerprint; f != "" && f != key.Fingerprint() {
		return nil, fmt.Errorf("manifest: the backup needs the key %.23s, but the configured key is %.23s", f, key.Fingerprint())
	}
	signature, err := sign(text, key)
	if err == nil && signature != *m.Signature {
		err = errors.New("the backup's signature is wrong: its manifest (index.json.blob) was modified, or the encryption key is another one")
	}
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	return &m, nil
}

// Amend sets a value in the unprotected part of a text, and removes it if it is nil.
func Amend(text []byte, key string, value any) ([]byte, error) {
	var all, part map[string]json.RawMessage
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if err := json.Unmarshal(all["unprotected"], &part); err != nil || part == nil {
		part = map[string]json.RawMessage{}
	}
	delete(part, key)
	if value != nil {
		encoded, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		part[key] = encoded
	}
	var err error
	if all["unprotected"], err = json.Marshal(part); err != nil {
		return nil, err
	}
	return json.MarshalIndent(all, "", "  ")
}

// Created returns when the snapshot was begun.
func (m *Manifest) Created() time.Time { return time.Unix(m.Time, 0) }
