// Package mscert enrolls Microsoft's 2023 Secure Boot certificates in a UEFI variable store, beside
// those of 2011.
//
// It looks for the certificates on the node and identifies them by fingerprint only, so that placing
// a file there makes nobody trusted.
package mscert

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"etcpve/agents/qemu/prepare/firmware/varstore"
	"etcpve/agents/qemu/prepare/unpacked"
)

// owner marks Microsoft's signatures: 77fa9abd-0359-4d32-bd60-28f4e78f784b.
const owner = "\xbd\x9a\xfa\x77\x59\x03\x32\x4d\xbd\x60\x28\xf4\xe7\x8f\x78\x4b"

// A Certificate is one that firmware should trust.
type Certificate struct {
	Name        string // its common name
	Variable    string // db: what may start; KEK: who may change that
	vendor      string
	fingerprint string // SHA-256
}

const (
	uefi      = "Microsoft UEFI CA 2023"
	windows   = "Windows UEFI CA 2023"
	optionROM = "Microsoft Option ROM UEFI CA 2023"
	kek       = "Microsoft Corporation KEK 2K CA 2023"
)

func certificates() []Certificate {
	return []Certificate{
		{uefi, "db", varstore.Security, "f6124e34125bee3fe6d79a574eaa7b91c0e7bd9d929c1a321178efd611dad901"},
		{windows, "db", varstore.Security, "076f1fea90ac29155ebf77c17682f75f1fdd1be196da302dc8461e350a9ae330"},
		{optionROM, "db", varstore.Security, "e5be3e64c6e66a281457ecdece0d6d0787577aad2a3a0144262c10c14ba8d8f1"},
		{kek, "KEK", varstore.Global, "3cd3f0309edae228767a976dd40d9f4affc4fbd5218f2e8cc3c9dd97e8ac6f9d"},
	}
}

// Places are patterns of the files that may have the certificates in them: the
// firmware's own templates, shim, whose signatures come with their issuers, the
// certificates of virt-firmware, and the folders where sbkeysync looks for what the
// administrator trusts.
func Places() []string {
	return []string{
		"/usr/share/OVMF/*VARS*.fd", "/usr/share/AAVMF/*VARS*.fd", "/usr/share/pve-edk2-firmware/*VARS*.fd",
		"/usr/lib/shim/*.signed*", unpacked.Root + "/usr/lib/shim/*.signed*",
		"/usr/lib/python3/dist-packages/virt/firmware/certs/*.pem",
		"/etc/secureboot/keys/*/*", "/usr/share/secureboot/keys/*/*",
	}
}

// ErrNoKeys says that the firmware of a store checks no signatures.
var ErrNoKeys = errors.New("the EFI disk has no Secure Boot keys; create it with pre-enrolled-keys=1")

// An Enrolment is what came of it.
type Enrolment struct {
	Added, Missing []Certificate // those missing are not on this node
	Mark           string        // what the setting "ms-cert" says of the store
}

// Advice is how a node gets all the certificates of the Newest mark.
const Advice = "install the package python3-virt-firmware, which Debian 12 has in bookworm-backports"

// Available returns the mark that Enroll can reach with the files that match the patterns.
func Available(places []string) string {
	found, _ := search(places) // a malformed pattern finds nothing
	isFound := map[string]bool{}
	for _, c := range certificates() {
		isFound[c.Name] = found[c.fingerprint] != nil
	}
	return mark(isFound)
}

// IsOutdated reports whether a store trusts Microsoft, and lacks certificates of the Newest mark.
func IsOutdated(s *varstore.Store) bool {
	db, _ := s.Get(varstore.Security, "db") // Open has read all variables
	trusted := map[string]bool{}
	for _, c := range certificates() {
		lists, _ := s.Get(c.vendor, c.Variable)
		trusted[c.Name], _ = holds(lists, c) // a damaged list has none
	}
	return bytes.Contains(db, []byte(owner)) && mark(trusted) != Newest
}

// Enroll adds the certificates that a store lacks and that are in files which match
// the patterns. The store is to be committed if there were any.
func Enroll(s *varstore.Store, places []string) (done Enrolment, err error) {
	trusted := map[string]bool{}
	var found map[string][]byte
	for _, c := range certificates() {
		lists, err := s.Get(c.vendor, c.Variable)
		if err != nil {
			return done, err
		}
		if lists == nil {
			return done, ErrNoKeys
		}
		if trusted[c.Name], err = holds(lists, c); err != nil {
			return done, fmt.Errorf("variable %s: %w", c.Variable, err)
		}
		if trusted[c.Name] {
			continue
		}
		if found == nil {
			if found, err = search(places); err != nil {
				return done, err
			}
		}
		der, ok := found[c.fingerprint]
		if !ok {
			done.Missing = append(done.Missing, c)
			continue
		}
		if err := s.Set(c.vendor, c.Variable, varstore.AppendCertificate(lists, owner, der)); err != nil {
			return done, err
		}
		trusted[c.Name] = true
		done.Added = append(done.Added, c)
	}
	done.Mark = mark(trusted)
	return done, nil
}

// marks are the values of "ms-cert". Each stands for one certificate more than the
// one before, as in Proxmox VE, and none for that of option ROMs.
func marks() []string { return []string{"2011", "2023", "2023w", "2023k"} }

// Newest is the last of the marks.
const Newest = "2023k"

func mark(trusted map[string]bool) string {
	i := 0
	for _, name := range []string{uefi, windows, kek} {
		if !trusted[name] {
			break
		}
		i++
	}
	return marks()[i]
}

// Includes reports whether a store with one mark has what another one stands for.
func Includes(mark, other string) bool {
	return slices.Index(marks(), mark) >= slices.Index(marks(), other)
}

func holds(lists []byte, c Certificate) (bool, error) {
	all, err := varstore.Certificates(lists)
	return slices.ContainsFunc(all, func(der []byte) bool { return fingerprint(der) == c.fingerprint }), err
}

func fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}

// search returns the certificates that are somewhere in the files, by fingerprint.
func search(places []string) (map[string][]byte, error) {
	found := map[string][]byte{}
	for _, pattern := range places {
		files, err := filepath.Glob(pattern)
		if err != nil {
			return nil, err
		}
		for _, name := range files {
			content, err := head(name)
			if err != nil {
				continue // a folder, or not for us: another file may have it
			}
			for der := range inside(content) {
				found[fingerprint(der)] = bytes.Clone(der)
			}
		}
	}
	return found, nil
}

// head reads as much of a file as may have certificates in it.
func head(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, varstore.MaxSize))
}

// inside yields whatever looks like a certificate: a sequence in DER that begins with
// another one, both longer than 255 bytes, or a block of PEM. All formats in which
// certificates are handed on have them as they are.
func inside(content []byte) func(yield func([]byte) bool) {
	return func(yield func([]byte) bool) {
		for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
			if !yield(block.Bytes) {
				return
			}
		}
		for {
			at := bytes.Index(content, []byte{0x30, 0x82})
			if at < 0 || len(content) < at+8 {
				return
			}
			content = content[at:]
			length := 4 + int(content[2])<<8 + int(content[3])
			if bytes.HasPrefix(content[4:], []byte{0x30, 0x82}) && length <= len(content) && !yield(content[:length]) {
				return
			}
			content = content[1:]
		}
	}
}
