package task

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"etcpve/cfs/format/secret"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout/pvefs"
)

// seal encrypts the secrets in the text of a request.
func seal(tree pvefs.Tree, text string) (string, error) {
	if !secret.InTask(text) {
		return text, nil
	}
	key, err := tree.ReadFile(secret.KeyFile)
	if len(key) == 0 && (err == nil || errors.Is(err, os.ErrNotExist)) {
		if err = tree.MkdirAll(filepath.Dir(secret.KeyFile)); err == nil {
			err = tree.SaveOver(secret.KeyFile, nil, secret.NewKey())
		}
		if err == nil || errors.Is(err, pvefs.ErrChanged) { // another request created it first
			key, err = tree.ReadFile(secret.KeyFile)
		}
	}
	if err != nil {
		return "", fmt.Errorf("cannot encrypt the passwords in the task's request: %w", err)
	}
	return secret.SealTask(text, key), nil
}

// unseal returns a request with its secrets decrypted, and has the log mask them.
func unseal(tree pvefs.Tree, r Request, log *Log) (Request, error) {
	sealed := r.Params
	r.Params = maps.Clone(sealed)
	for name, box := range sealed {
		key, ok := strings.CutPrefix(name, secret.Sealed)
		if !ok {
			continue
		}
		delete(r.Params, name)
		if strings.HasPrefix(key, "#") {
			continue // a comment
		}
		keyFile, err := tree.ReadFile(secret.KeyFile)
		if err != nil {
			return r, fmt.Errorf("%s: %w", key, err)
		}
		value, err := secret.Open(key, box, keyFile)
		if err != nil {
			return r, err
		}
		r.Params[key] = tasks.Decode(value)
	}
	for key, value := range r.Params {
		log.secrets = append(log.secrets, secret.Parts(key, value)...)
	}
	return r, nil
}

// shortestMasked is the length from which a secret is masked wherever it occurs. A shorter one
// is likely to be part of other words, and masking those would give it away.
const shortestMasked = 8

// mask removes the task's secrets and the credentials of all URLs from a line of its log.
func (l *Log) mask(line string) string {
	for _, s := range l.secrets {
		if len(s) >= shortestMasked {
			line = strings.ReplaceAll(line, s, secret.Mask)
		}
	}
	return secret.MaskURLs(line)
}
