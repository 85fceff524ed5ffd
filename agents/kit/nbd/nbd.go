// Package nbd speaks the Network Block Device protocol: the fixed newstyle handshake of both sides,
// and the headers of requests and simple replies. The caller carries out the requests.
package nbd

import (
	"encoding/binary"
	"errors"
	"io"
)

// Commands of requests.
const (
	CmdRead        = 0
	CmdWrite       = 1
	CmdDisconnect  = 2
	CmdFlush       = 3
	CmdTrim        = 4
	CmdWriteZeroes = 6
	CmdBlockStatus = 7
)

const (
	requestMagic     = 0x25609513
	simpleReplyMagic = 0x67446698
)

// A Request is the header of a request. The data of a write follows it.
type Request struct {
	Command uint16
	Cookie  uint64 // comes back in the reply
	Offset  int64
	Length  int64 // bytes, below 4 GiB
}

// Header returns the request as it is sent.
func (r Request) Header() []byte {
	head := binary.BigEndian.AppendUint32(make([]byte, 0, 28), requestMagic)
	head = binary.BigEndian.AppendUint16(head, 0) // flags
	head = binary.BigEndian.AppendUint16(head, r.Command)
	head = binary.BigEndian.AppendUint64(head, r.Cookie)
	head = binary.BigEndian.AppendUint64(head, uint64(r.Offset))
	return binary.BigEndian.AppendUint32(head, uint32(r.Length))
}

// ReadRequest reads the header of the next request.
func ReadRequest(in io.Reader) (Request, error) {
	var head [28]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return Request{}, err
	}
	if binary.BigEndian.Uint32(head[:]) != requestMagic {
		return Request{}, errClientVersion
	}
	return Request{
		Command: binary.BigEndian.Uint16(head[6:]), Cookie: binary.BigEndian.Uint64(head[8:]),
		Offset: int64(binary.BigEndian.Uint64(head[16:])), Length: int64(binary.BigEndian.Uint32(head[24:])),
	}, nil
}

// A Reply is the header of a simple reply. The data of a read follows it.
type Reply struct {
	Cookie uint64
	Errno  uint32 // as Linux numbers it; 0 for success
}

// ErrUnexpectedReply says that a server has sent something that answers no request.
var ErrUnexpectedReply = errors.New("unexpected reply from the NBD server")

// Header returns the reply as it is sent.
func (r Reply) Header() []byte {
	head := binary.BigEndian.AppendUint32(make([]byte, 0, 16), simpleReplyMagic)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(head, r.Errno), r.Cookie)
}

// ReadReply reads the header of the next simple reply.
func ReadReply(in io.Reader) (Reply, error) {
	var head [16]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return Reply{}, err
	}
	if binary.BigEndian.Uint32(head[:]) != simpleReplyMagic {
		return Reply{}, ErrUnexpectedReply
	}
	return Reply{Cookie: binary.BigEndian.Uint64(head[8:]), Errno: binary.BigEndian.Uint32(head[4:])}, nil
}
