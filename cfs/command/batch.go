package command

import (
	"encoding/binary"
	"fmt"

	"etcpve/cfs/layout"
)

// Limits of a batch. Its encoding, which is compressed, must also fit into MaxSize.
const (
	MaxBatch   = 32 << 20 // bytes of its message, reads and steps before compression
	MaxMessage = 4 << 10  // bytes
)

// A Step is one change in a batch: a Write, Mkdir, Remove, Rmdir or Rename. The fields are those of Command.
type Step struct {
	Op        Op
	Path, To  string
	Data      []byte
	Exclusive bool
}

// A Read is something that the proposer of a batch has seen in the tree. The batch is refused if it
// is no longer true.
type Read struct {
	Path string
	// Version is that of the file or directory, or 0 if there was none. With Listing it is the digest
	// of the names in the directory instead.
	Version uint64
	Listing bool
}

func (c *Command) checkBatch() error {
	if len(c.Data) > 0 || len(c.Message) > MaxMessage {
		return fmt.Errorf("%w: a transaction entry has content or too long a message", ErrMalformed)
	}
	for _, r := range c.Reads {
		if len(r.Path) > maxPath {
			return fmt.Errorf("%w: name too long", ErrMalformed)
		}
	}
	for _, s := range c.Steps {
		if s.Op < Write || s.Op > Rename || len(s.Path) > maxPath || len(s.To) > maxPath || len(s.Data) > layout.MaxFile {
			return fmt.Errorf("%w: invalid step %v in a transaction", ErrMalformed, s.Op)
		}
	}
	if c.BatchSize() > MaxBatch {
		return fmt.Errorf("%w: a transaction of %d bytes is too large", ErrMalformed, c.BatchSize())
	}
	return nil
}

// BatchSize is an upper bound of the bytes that a batch has before compression.
func (c *Command) BatchSize() int {
	const numbers = 16 // bytes of the numbers in one item, at most
	size := len(c.Message) + numbers
	for _, r := range c.Reads {
		size += len(r.Path) + numbers
	}
	for _, s := range c.Steps {
		size += len(s.Path) + len(s.To) + len(s.Data) + numbers
	}
	return size
}

// marshalBatch returns what a batch has in the place of a single command's content.
func (c *Command) marshalBatch() []byte {
	b := appendField(make([]byte, 0, c.BatchSize()), c.Message)
	b = binary.AppendUvarint(b, uint64(len(c.Reads)))
	for _, r := range c.Reads {
		b = binary.AppendUvarint(appendField(appendBool(b, r.Listing), r.Path), r.Version)
	}
	b = binary.AppendUvarint(b, uint64(len(c.Steps)))
	for _, s := range c.Steps {
		b = appendBool(append(b, byte(s.Op)), s.Exclusive)
		b = appendField(appendField(appendField(b, s.Path), s.To), s.Data)
	}
	return b
}

func appendField[T string | []byte](b []byte, field T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

func appendBool(b []byte, set bool) []byte {
	if set {
		return append(b, 1)
	}
	return append(b, 0)
}

// unmarshalBatch is the inverse of marshalBatch. Each step gets a copy of its content, so that one
// file in the tree does not keep the whole batch in memory.
func (c *Command) unmarshalBatch(body []byte) error {
	r := reader{rest: body}
	c.Message = r.string(MaxMessage)
	for n := r.length(len(r.rest)); n > 0 && r.err == nil; n-- {
		c.Reads = append(c.Reads, Read{Listing: r.byte() != 0, Path: r.string(maxPath), Version: r.uvarint()})
	}
	for n := r.length(len(r.rest)); n > 0 && r.err == nil; n-- {
		s := Step{Op: Op(r.byte()), Exclusive: r.byte() != 0, Path: r.string(maxPath), To: r.string(maxPath)}
		s.Data = append(s.Data, r.take(r.length(layout.MaxFile))...)
		c.Steps = append(c.Steps, s)
	}
	if len(r.rest) > 0 {
		r.fail("unexpected bytes after the last step")
	}
	if r.err != nil {
		return r.err
	}
	return c.checkBatch()
}
