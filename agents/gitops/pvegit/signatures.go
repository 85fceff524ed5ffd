package main

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"golang.org/x/crypto/ssh"

	"etcpve/agents/gitops/gitcall"
)

// signers are the keys whose commits are applied.
type signers struct {
	ssh []ssh.PublicKey
	pgp openpgp.EntityList
}

func (c clone) loadSigners() (s signers, err error) {
	sshFile, pgpFile := filepath.Join(c.Secrets, gitcall.SSHSignersFile), filepath.Join(c.Secrets, gitcall.PGPSignersFile)
	allowed, err := c.secret(gitcall.SSHSignersFile)
	armored, err2 := c.secret(gitcall.PGPSignersFile)
	if err := errors.Join(err, err2); err != nil {
		return s, err
	}
	for i, line := range strings.Split(string(allowed), "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0][0] == '#' {
			continue
		}
		key, _, options, _, err := ssh.ParseAuthorizedKey([]byte(strings.Join(fields[1:], " ")))
		if err != nil {
			return s, fmt.Errorf("%s:%d: expected an e-mail address and a public key", sshFile, i+1)
		}
		if len(options) > 0 && !slices.Equal(options, []string{`namespaces="git"`}) {
			return s, fmt.Errorf(`%s:%d: the only supported option is namespaces="git"`, sshFile, i+1)
		}
		s.ssh = append(s.ssh, key)
	}
	for block := range bytes.SplitAfterSeq(armored, []byte("-----END PGP PUBLIC KEY BLOCK-----")) {
		if len(bytes.TrimSpace(block)) == 0 {
			continue
		}
		keys, err := openpgp.ReadArmoredKeyRing(bytes.NewReader(block))
		if err != nil {
			return s, fmt.Errorf("%s: %w", pgpFile, err)
		}
		s.pgp = append(s.pgp, keys...)
	}
	if len(s.ssh)+len(s.pgp) == 0 {
		return s, fmt.Errorf("signed-only is set, but neither %s nor %s has a key", sshFile, pgpFile)
	}
	return s, nil
}

func (s signers) verify(commit *object.Commit) error {
	if commit.PGPSignature == "" {
		return errors.New("the commit is not signed, but gitops.cfg sets signed-only")
	}
	unsigned := &plumbing.MemoryObject{}
	if err := commit.EncodeWithoutSignature(unsigned); err != nil {
		return err
	}
	payload, err := unsigned.Reader()
	if err != nil {
		return err
	}
	if block, _ := pem.Decode([]byte(commit.PGPSignature)); block != nil && block.Type == "SSH SIGNATURE" {
		return s.verifySSH(block.Bytes, payload)
	}
	if _, err := openpgp.CheckArmoredDetachedSignature(s.pgp, payload, strings.NewReader(commit.PGPSignature), nil); err != nil {
		return fmt.Errorf("the commit's signature is not accepted: %w", err)
	}
	return nil
}

// sshMagic begins an SSH signature and the data that it signs; see PROTOCOL.sshsig of OpenSSH.
const sshMagic = "SSHSIG"

func (s signers) verifySSH(blob []byte, payload io.Reader) error {
	var envelope struct {
		Version                       uint32
		Key                           []byte
		Namespace, Reserved, HashName string
		Signature                     []byte
	}
	var signature ssh.Signature
	blob, hasMagic := bytes.CutPrefix(blob, []byte(sshMagic))
	if !hasMagic || ssh.Unmarshal(blob, &envelope) != nil || envelope.Version != 1 || ssh.Unmarshal(envelope.Signature, &signature) != nil {
		return errors.New("the commit's SSH signature is malformed")
	}
	key, err := ssh.ParsePublicKey(envelope.Key)
	if err != nil {
		return fmt.Errorf("the SSH signature's key: %w", err)
	}
	if !slices.ContainsFunc(s.ssh, func(k ssh.PublicKey) bool { return bytes.Equal(k.Marshal(), key.Marshal()) }) {
		return fmt.Errorf("the commit is signed by the key %s, which is not in %s", ssh.FingerprintSHA256(key), gitcall.SSHSignersFile)
	}
	hash := sha512.New()
	if envelope.HashName == "sha256" {
		hash = sha256.New()
	}
	if _, err := io.Copy(hash, payload); err != nil {
		return err
	}
	signed := ssh.Marshal(struct {
		Namespace, Reserved, HashName string
		Digest                        []byte
	}{"git", "", envelope.HashName, hash.Sum(nil)})
	if signature.Format == ssh.KeyAlgoRSA || key.Verify(append([]byte(sshMagic), signed...), &signature) != nil { // that format uses SHA-1
		return errors.New("the SSH signature does not match the commit")
	}
	return nil
}
