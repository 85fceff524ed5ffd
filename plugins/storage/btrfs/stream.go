package btrfs

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/plugins/storage/block"
)

// Streams returns the formats for a volume. That of Btrfs carries states only;
// what is no state yet becomes one for the time of the transfer.
func (p Plugin) Streams(c *storage.Config, v storage.Volume, s storage.Stream) []string {
	if !ours(v) {
		return p.Plugin.Streams(c, v, s)
	}
	formats := []string{"btrfs"}
	if s.Snapshots || s.Base != "" {
		return formats
	}
	if v.Format == "raw" {
		return append(formats, "raw+size")
	}
	if s.Snapshot == "" {
		formats = append(formats, "tar+size")
	}
	return formats
}

// travel is the name of a state that is made for a transfer.
const travel = "__migration__"

// Export writes a volume as a stream.
func (p Plugin) Export(ctx context.Context, c *storage.Config, v storage.Volume, s storage.Stream, to io.Writer) error {
	switch {
	case !slices.Contains(p.Streams(c, v, s), s.Format):
		return fmt.Errorf("format %s is not available for '%s'", s.Format, v.Name)
	case !ours(v) || s.Format == "tar+size":
		return p.Plugin.Export(ctx, c, v, s, to)
	case s.Format == "raw+size":
		path, err := p.Path(c, v, s.Snapshot)
		if err != nil {
			return err
		}
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		return block.Export(ctx, p.Run, path, info.Size(), to)
	}
	path, err := p.subvolume(c, v, "")
	if err != nil {
		return err
	}
	if s.Snapshot == "" {
		if err := p.DeleteSnapshot(ctx, c, v, travel); err != nil { // left by an agent that was killed
			return err
		}
		if err := p.Snapshot(ctx, c, v, travel); err != nil {
			return err
		}
	}
	argv := []string{"btrfs", "-q", "send"}
	if s.Base != "" {
		argv = append(argv, "-p", path+"@"+s.Base)
	}
	argv = append(argv, path+"@"+cmp.Or(s.Snapshot, travel))
	_, err = p.Run.Run(ctx, host.Command{Argv: argv, Output: to})
	if s.Snapshot == "" {
		err = errors.Join(err, p.DeleteSnapshot(context.WithoutCancel(ctx), c, v, travel))
	}
	return err
}

// Import creates a volume from a stream, or continues one.
func (p Plugin) Import(ctx context.Context, c *storage.Config, v storage.Volume, s storage.Stream, from io.Reader) error {
	switch {
	case !slices.Contains(p.Streams(c, v, s), s.Format) || v.Base != "":
		return fmt.Errorf("cannot import format %s into volume '%s'", s.Format, v.Name)
	case !ours(v) || s.Format == "tar+size":
		return p.importPlain(ctx, c, v, s, from)
	case s.Format == "raw+size":
		return block.Import(ctx, p.Run, p, c, v, true, from)
	}
	path, err := p.subvolume(c, v, "")
	if err != nil {
		return err
	}
	_, err = os.Lstat(path)
	switch exists := err == nil; {
	case exists && s.Base == "":
		return fmt.Errorf("volume '%s' already exists", v.Name)
	case !exists && s.Base != "":
		return fmt.Errorf("volume '%s' does not exist: its snapshot '%s' is missing", v.Name, s.Base)
	}
	return p.receive(ctx, c, v, s, from)
}

// importPlain takes a stream that plugins/storage/dir understands. A directory
// becomes a subvolume before it is filled.
func (p Plugin) importPlain(ctx context.Context, c *storage.Config, v storage.Volume, s storage.Stream, from io.Reader) error {
	if v.Format != "subvol" {
		return p.Plugin.Import(ctx, c, v, s, from)
	}
	var size int64
	if err := binary.Read(from, binary.LittleEndian, &size); err != nil {
		return fmt.Errorf("size: %w", err)
	}
	if _, err := p.Alloc(ctx, c, storage.Request{VMID: v.VMID, Name: v.File, Format: v.Format}); err != nil {
		return err
	}
	path, err := p.subvolume(c, v, "")
	if err == nil {
		err = p.Unpack(ctx, from, path)
	}
	if err != nil {
		err = errors.Join(err, p.Free(context.WithoutCancel(ctx), c, v))
	}
	return err
}

// receive creates or continues a volume from a stream. A stream without a snapshot's name
// leaves no snapshot.
func (p Plugin) receive(ctx context.Context, c *storage.Config, v storage.Volume, s storage.Stream, from io.Reader) error {
	name := cmp.Or(s.Snapshot, travel)
	err := p.ReceiveSnapshot(ctx, c, v, s.Base, name, from)
	if err == nil && s.Base != "" {
		err = p.Revert(ctx, c, v, name)
	}
	if s.Snapshot == "" {
		err = errors.Join(err, p.DeleteSnapshot(context.WithoutCancel(ctx), c, v, travel))
	}
	return err
}

// peeked is how much of a stream is read for its name, in bytes.
const peeked = 4096

// incoming returns the name that a stream gives its subvolume. It begins, all
// little-endian, with
//
//	"btrfs-stream\0", u32 version
//	u32 length, u16 command, u32 checksum
//	u16 attribute, u16 length, its bytes
//
// where the first command creates the subvolume and its first attribute is the
// name.
func incoming(r *bufio.Reader) (string, error) {
	const magic = "btrfs-stream\x00"
	const head = len(magic) + 4 + 10 + 4
	text, err := r.Peek(head)
	if err != nil || !bytes.HasPrefix(text, []byte(magic)) {
		return "", errors.New("the input is not a Btrfs send stream")
	}
	command := binary.LittleEndian.Uint16(text[len(magic)+8:])
	attribute, length := binary.LittleEndian.Uint16(text[head-4:]), binary.LittleEndian.Uint16(text[head-2:])
	const subvolume, snapshot, path = 1, 2, 15
	if command != subvolume && command != snapshot || attribute != path || head+int(length) > peeked {
		return "", errors.New("the Btrfs send stream is invalid: it does not begin with a subvolume")
	}
	if text, err = r.Peek(head + int(length)); err != nil {
		return "", err
	}
	name := string(text[head:])
	if name == "" || name == "." || name == ".." || strings.Contains(name, "/") {
		return "", fmt.Errorf("the stream has the invalid subvolume name '%s'", name)
	}
	return name, nil
}
