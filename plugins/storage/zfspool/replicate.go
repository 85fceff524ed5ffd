package zfspool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
)

var (
	_ storage.Replicator = Plugin{}
	_ storage.Identifier = Plugin{}
)

// Replicates holds for all volumes of guests.
func (Plugin) Replicates(v storage.Volume) bool { return v.Content == storage.Images }

// IsLinear holds, because a dataset has one line of snapshots.
func (Plugin) IsLinear() bool { return true }

// Identity returns the GUID of a volume's dataset.
func (p Plugin) Identity(ctx context.Context, c *storage.Config, v storage.Volume) (string, error) {
	return p.property(ctx, set(c, v.File), "guid")
}

// SnapshotIDs returns the snapshots of a volume with their GUIDs.
func (p Plugin) SnapshotIDs(ctx context.Context, c *storage.Config, v storage.Volume) (all []storage.SnapshotID, err error) {
	rows, err := p.ask(ctx, "zfs", "list", "-Hp", "-d", "1", "-t", "snapshot", "-s", "createtxg", "-o", "name,guid", set(c, v.File))
	for _, row := range rows {
		_, name, ok := strings.Cut(row[0], "@")
		if !ok || len(row) != 2 {
			return nil, fmt.Errorf("cannot understand this output of 'zfs list': %q", row)
		}
		all = append(all, storage.SnapshotID{Name: name, ID: row[1]})
	}
	return all, err
}

// SendSnapshot sends a snapshot with the properties of its dataset, such as the quota. ZFS refuses
// that for an encrypted dataset. A VM's disk then goes without them, but a container needs its quota and ACLs.
func (p Plugin) SendSnapshot(ctx context.Context, c *storage.Config, v storage.Volume, base, name string, to io.Writer) error {
	encrypted, err := p.isEncrypted(ctx, set(c, v.File))
	if err != nil {
		return err
	}
	argv := []string{"zfs", "send"}
	if !encrypted {
		argv = append(argv, "-p")
	} else if v.Format == "subvol" {
		return errors.New("a container volume cannot be sent from an encrypted ZFS dataset")
	}
	if base != "" {
		argv = append(argv, "-i", set(c, v.File)+"@"+base)
	}
	_, err = p.run.Run(ctx, host.Command{Argv: append(argv, set(c, v.File)+"@"+name), Output: to})
	return err
}

// ReceiveSnapshot first deletes the snapshots that are newer than base. Without a base, ZFS refuses
// a dataset that exists.
func (p Plugin) ReceiveSnapshot(ctx context.Context, c *storage.Config, v storage.Volume, base, _ string, from io.Reader) (err error) {
	var options []string
	if base == "" {
		options, err = p.inheritEncryption(ctx, c)
	} else {
		options, err = []string{"-F"}, p.Revert(ctx, c, v, base)
	}
	if err != nil {
		return err
	}
	_, err = p.run.Run(ctx, host.Command{Argv: slices.Concat([]string{"zfs", "recv", "-u"}, options, []string{set(c, v.File)}), Input: from})
	return err
}

// Revert rolls a volume back, and deletes the newer snapshots.
func (p Plugin) Revert(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	return p.do(ctx, "zfs", "rollback", "-r", set(c, v.File)+"@"+name)
}
