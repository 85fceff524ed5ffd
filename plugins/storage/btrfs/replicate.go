package btrfs

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/agents/storage/subvolumes"
)

var _ storage.Replicator = Plugin{}

// Replicates holds for the volumes that are subvolumes.
func (Plugin) Replicates(v storage.Volume) bool { return ours(v) }

// IsLinear does not hold: each snapshot is a subvolume of its own.
func (Plugin) IsLinear() bool { return false }

// subvolumeInfo is struct btrfs_ioctl_get_subvol_info_args of linux/btrfs.h.
type subvolumeInfo struct {
	TreeID                     uint64
	_                          [256]byte // the name
	_                          [4]uint64
	UUID, Parent, ReceivedUUID [16]byte
	Ctransid                   uint64
	_                          [3 + 4*2 + 8]uint64
}

// getSubvolumeInfo is BTRFS_IOC_GET_SUBVOL_INFO.
const getSubvolumeInfo = 0x81f8943c

func infoOf(path string) (info subvolumeInfo, err error) {
	f, err := os.Open(path)
	if err != nil {
		return info, err
	}
	defer f.Close()
	err = subvolumes.Ioctl(f, getSubvolumeInfo, &info)
	return info, err
}

// SnapshotIDs identifies a snapshot by its received UUID, or by its own if it was made here.
func (p Plugin) SnapshotIDs(_ context.Context, c *storage.Config, v storage.Volume) (all []storage.SnapshotID, err error) {
	names, e1 := p.states(c, v)
	path, e2 := p.subvolume(c, v, "")
	if err := errors.Join(e1, e2); err != nil {
		return nil, err
	}
	order := map[string]uint64{}
	for _, name := range names {
		info, err := infoOf(path + "@" + name)
		if err != nil {
			return nil, err
		}
		id := cmp.Or(info.ReceivedUUID, info.UUID)
		all, order[name] = append(all, storage.SnapshotID{Name: name, ID: hex.EncodeToString(id[:])}), info.TreeID
	}
	slices.SortFunc(all, func(a, b storage.SnapshotID) int { return cmp.Compare(order[a.Name], order[b.Name]) })
	return all, nil
}

// SendSnapshot writes the stream of a snapshot.
func (p Plugin) SendSnapshot(ctx context.Context, c *storage.Config, v storage.Volume, base, name string, to io.Writer) error {
	return p.Export(ctx, c, v, storage.Stream{Format: "btrfs", Snapshot: name, Base: base}, to)
}

// ReceiveSnapshot receives under a name that no volume has, so a stream that is cut never looks like a snapshot.
func (p Plugin) ReceiveSnapshot(ctx context.Context, c *storage.Config, v storage.Volume, base, name string, from io.Reader) error {
	path, err := p.subvolume(c, v, "")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path); err == nil && base == "" {
		return fmt.Errorf("volume '%s' already exists", v.Name)
	}
	if base != "" {
		if err := p.prepareBase(ctx, v, path, base); err != nil {
			return err
		}
	}
	err = p.staged(ctx, path, func(stage string) error {
		stream, err := renamed(from, filepath.Base(stage))
		if err == nil {
			_, err = p.Run.Run(ctx, host.Command{Argv: []string{"btrfs", "-q", "receive", "-e", filepath.Dir(path)}, Input: stream})
		}
		if err != nil {
			return err
		}
		if info, err := infoOf(stage); err != nil || info.ReceivedUUID == [16]byte{} {
			return errors.Join(errors.New("the Btrfs send stream is incomplete"), err)
		}
		if err := p.DeleteSnapshot(ctx, c, v, name); err != nil { // another one of that name
			return err
		}
		return os.Rename(stage, path+"@"+name)
	})
	if err == nil && base == "" {
		err = p.cloneTo(ctx, path+"@"+name, path, os.Rename)
	}
	if err != nil {
		return err
	}
	return subvolumes.Sync(filepath.Dir(path))
}

// prepareBase readies a snapshot for a stream that continues it. One that was made here may have
// flags which the sender's copy lacks, and is then replaced by a copy without them.
func (p Plugin) prepareBase(ctx context.Context, v storage.Volume, volume, name string) error {
	base := volume + "@" + name
	info, err := infoOf(base)
	hasFlags := false
	if isMadeHere := cmp.Or(info.ReceivedUUID, info.UUID) == info.UUID; err == nil && isMadeHere && v.Format == storage.Subvol {
		hasFlags, err = subvolumes.HasBlockingFlags(ctx, base)
	}
	if err != nil {
		return err
	}
	if !hasFlags {
		return markReceived(base, info)
	}
	return p.staged(ctx, volume, func(stage string) error {
		if err := subvolumes.CloneWithoutBlockingFlags(ctx, p.Run, base, stage); err != nil {
			return err
		}
		if err := errors.Join(markReceived(stage, info), subvolumes.UnlockSnapshot(base)); err != nil {
			return err
		}
		return exchange(stage, base)
	})
}

// setReceived is BTRFS_IOC_SET_RECEIVED_SUBVOL.
const setReceived = 0xc0c89425

// markReceived gives a snapshot that was made here, or its copy, the original's UUID as the received one. Otherwise
// "btrfs receive" does not find it when a stream that comes back clones data from it.
func markReceived(path string, original subvolumeInfo) error {
	info, err := infoOf(path)
	if err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if info.ReceivedUUID == [16]byte{} {
		args := struct {
			UUID    [16]byte
			Transid uint64
			_       [22]uint64
		}{UUID: original.UUID, Transid: original.Ctransid}
		if err = subvolumes.SetReadOnly(f, false); err == nil {
			err = subvolumes.Ioctl(f, setReceived, &args)
		}
	}
	return errors.Join(err, subvolumes.SetReadOnly(f, true))
}

// renamed returns a stream that creates its subvolume under another name. incoming has the format.
func renamed(from io.Reader, name string) (io.Reader, error) {
	const streamHead, commandHead, attributeHead = 17, 10, 4
	in := bufio.NewReaderSize(from, peeked)
	old, err := incoming(in)
	if err != nil {
		return nil, err
	}
	head, _ := in.Peek(streamHead + commandHead) // incoming has seen it
	length := int(binary.LittleEndian.Uint32(head[streamHead:]))
	if length > peeked || length < attributeHead+len(old) {
		return nil, errors.New("the Btrfs send stream is invalid: its first command has the wrong length")
	}
	first := make([]byte, streamHead+commandHead+length)
	if _, err := io.ReadFull(in, first); err != nil {
		return nil, err
	}
	const nameAt = streamHead + commandHead + attributeHead
	first = slices.Replace(first, nameAt, nameAt+len(old), []byte(name)...)
	command := first[streamHead:]
	binary.LittleEndian.PutUint32(command, uint32(len(command)-commandHead))
	binary.LittleEndian.PutUint16(command[commandHead+2:], uint16(len(name)))
	clear(command[6:commandHead])
	binary.LittleEndian.PutUint32(command[6:], ^crc32.Update(^uint32(0), crc32.MakeTable(crc32.Castagnoli), command)) // Btrfs starts at 0 and does not invert
	return io.MultiReader(bytes.NewReader(first), in), nil
}

// Revert puts a snapshot in the place of the volume. Other snapshots stay.
func (p Plugin) Revert(ctx context.Context, c *storage.Config, v storage.Volume, name string) error {
	return p.Rollback(ctx, c, v, name)
}
