package zfspool

import (
	"context"

	"etcpve/agents/storage"
)

// isEncrypted reports whether a dataset uses ZFS's native encryption.
func (p Plugin) isEncrypted(ctx context.Context, dataset string) (bool, error) {
	encryption, err := p.property(ctx, dataset, "encryption")
	return err == nil && encryption != "off", err
}

// inheritEncryption returns the options with which "zfs recv" creates a volume. Without them, a stream
// with properties makes an unencrypted volume on an encrypted storage.
func (p Plugin) inheritEncryption(ctx context.Context, c *storage.Config) ([]string, error) {
	if encrypted, err := p.isEncrypted(ctx, c.Value("pool")); err != nil || !encrypted {
		return nil, err
	}
	return []string{"-x", "encryption"}, nil
}
