package storage

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/cfs/layout/pvefs"
)

// Depot returns where a storage keeps deduplicated backups, for a user or token, and the key
// that encrypts them, nil for none. It says ErrUnsupported if the backups there are files.
func (c Catalog) Depot(ctx context.Context, id, user string) (datastore.Store, *blob.Key, error) {
	s, p, err := c.Activate(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	d, ok := p.(Depot)
	if !ok {
		return nil, nil, fmt.Errorf("storage '%s': deduplicated backups are %w", id, ErrUnsupported)
	}
	key, err := s.Key(c.Tree)
	if err != nil {
		return nil, nil, err
	}
	store, err := d.Store(s, user)
	return store, key, err
}

// A Preparer has slow work to do that no user of the storage has to wait for.
type Preparer interface {
	Prepare(ctx context.Context, c *Config)
}

// FirstActivate activates a storage that was just added or changed, or whose node has started.
func FirstActivate(ctx context.Context, p Plugin, c *Config) error {
	if err := p.Activate(ctx, c); err != nil {
		return err
	}
	if preparer, ok := p.(Preparer); ok {
		preparer.Prepare(ctx, c)
	}
	return nil
}

// checkKey fails for a storage that can neither make nor restore backups, because it lacks its key.
// Listing and deleting them needs none.
func (c Catalog) checkKey(s *Config) error {
	if _, isDepot := c.Plugins[s.Type].(Depot); !isDepot {
		return nil
	}
	_, err := s.Key(c.Tree)
	return err
}

// Key returns the key by which a storage encrypts backups, nil if it does not. It is below
// the tree.
func (c *Config) Key(tree pvefs.Tree) (*blob.Key, error) {
	text, err := tree.ReadFile(filepath.Join("priv/storage", c.ID+".enc"))
	if errors.Is(err, fs.ErrNotExist) && c.Value("encryption-key") == "" {
		return nil, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("priv/storage/%s.enc is missing; install your copy with 'pvesm set %[1]s --encryption-key FILE'", c.ID)
	}
	var key *blob.Key
	if err == nil {
		key, err = blob.ParseKey(text)
	}
	if err != nil { // better no backup than one that anybody can read
		return nil, fmt.Errorf("storage '%s': encryption-key: %w", c.ID, err)
	}
	return key, nil
}

// MasterKey returns the key of whoever shall be able to read a storage's encrypted backups
// without theirs, nil for nobody. It is below the tree.
func (c *Config) MasterKey(tree pvefs.Tree) (*rsa.PublicKey, error) {
	if c.Value("master-pubkey") == "" {
		return nil, nil
	}
	text, err := tree.ReadFile(filepath.Join("priv/storage", c.ID+".master.pem"))
	if err != nil {
		return nil, fmt.Errorf("storage '%s': master-pubkey: %w", c.ID, err)
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("storage '%s': master-pubkey: not a PEM-encoded key", c.ID)
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if public, ok := key.(*rsa.PublicKey); ok {
		return public, nil
	}
	return nil, errors.Join(fmt.Errorf("storage '%s': master-pubkey: not an RSA public key", c.ID), err)
}
