package zfspool

import (
	"context"
	"fmt"

	"etcpve/agents/storage"
)

// isEncrypted reports whether a dataset uses ZFS's native encryption.
func (p Plugin) isEncrypted(ctx context.Context, dataset string) (bool, error) {
	rows, err := p.ask(ctx, "zfs", "get", "-Hp", "-o", "value", "encryption", dataset)
	if err == nil && len(rows) != 1 {
		err = fmt.Errorf("cannot understand this output of 'zfs get': %q", rows)
	}
	return err == nil && rows[0][0] != "off", err
}

// inheritEncryption returns the options with which "zfs recv" creates a volume. Without them, a stream
// with properties makes an unencrypted volume on an encrypted storage.
func (p Plugin) inheritEncryption(ctx context.Context, c *storage.Config) ([]string, error) {
	if encrypted, err := p.isEncrypted(ctx, c.Value("pool")); err != nil || !encrypted {
		return nil, err
	}
	return []string{"-x", "encryption"}, nil
}
