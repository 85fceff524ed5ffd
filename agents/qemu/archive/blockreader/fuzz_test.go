package blockreader

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"testing"
)

// A discardingConn accepts any request.
type discardingConn struct{ net.Conn }

func (discardingConn) Write(p []byte) (int, error) { return len(p), nil }

// FuzzReplies checks that no structured reply makes a read go beyond its buffer.
func FuzzReplies(f *testing.F) {
	const offset, length = 4096, 16
	part := func(flags, kind uint16, at uint64, rest string) []byte {
		head := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(nil, replyMagic), flags), kind)
		head = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(head, 0), uint32(8+len(rest)))
		return append(binary.BigEndian.AppendUint64(head, at), rest...)
	}
	f.Add(slices.Concat(part(0, partData, offset, "8 bytes."), part(replyDone, partHole, offset+8, "\x00\x00\x00\x08")))
	f.Add(part(replyDone, partData, offset+length-1, "too long"))
	f.Add(part(replyDone, partStatus, 1<<32|512, "\x00\x00\x00\x03"))
	f.Add(part(replyDone, partError|1, 5<<32, "failed"))
	f.Fuzz(func(t *testing.T, replies []byte) {
		connect := func() *conn { return &conn{Conn: discardingConn{}, in: bufio.NewReader(bytes.NewReader(replies))} }
		buffer := bytes.Repeat([]byte{'x'}, length+1)
		if err := connect().read(buffer[:length], offset); buffer[length] != 'x' {
			t.Errorf("a read has written beyond its buffer, and returned %v", err)
		}
		if areas, err := connect().status(offset, length); err == nil && len(areas) < 8 {
			t.Errorf("got the status %x, want a whole area or an error", areas)
		}
	})
}
