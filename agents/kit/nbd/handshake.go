package nbd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Numbers of the handshake.
const (
	serverMagic      = "NBDMAGICIHAVEOPT"
	optionMagic      = "IHAVEOPT"
	optionReplyMagic = 0x3e889045565a9

	flagFixedNewstyle = 1
	flagNoZeroes      = 2
	handshakeFlags    = flagFixedNewstyle | flagNoZeroes

	optExportName      = 1
	optAbort           = 2
	optInfo            = 6
	optGo              = 7
	optStructuredReply = 8
	optSetMetaContext  = 10

	repAck         = 1
	repInfo        = 3
	repMetaContext = 4
	repError       = 1 << 31
	repUnsupported = repError | 1
	repUnknown     = repError | 6

	infoExport = 0

	maxOption      = 4 << 10 // bytes
	maxOptionReply = 64 << 10
)

var (
	errServerVersion = errors.New("QEMU's disk server uses an unsupported version of the NBD protocol")
	errClientVersion = errors.New("the client uses an unsupported NBD protocol version")
)

// Options say what a client asks for.
type Options struct {
	Export      string
	Structured  bool   // replies, which can describe holes
	MetaContext string // what CmdBlockStatus tells, such as base:allocation; needs Structured
}

// A stream is one side of a connection, whose input may be buffered.
type stream struct {
	in  io.Reader
	out io.Writer
}

// Connect is the handshake of a client. It returns the size of the export in bytes.
func Connect(in io.Reader, out io.Writer, o Options) (size int64, err error) {
	s, greeting := stream{in, out}, make([]byte, len(serverMagic)+2)
	if _, err := io.ReadFull(in, greeting); err != nil {
		return 0, err
	}
	if string(greeting[:16]) != serverMagic || binary.BigEndian.Uint16(greeting[16:])&handshakeFlags != handshakeFlags {
		return 0, errServerVersion
	}
	if _, err := out.Write(binary.BigEndian.AppendUint32(nil, handshakeFlags)); err != nil {
		return 0, err
	}
	if o.Structured {
		if err := s.ask(optStructuredReply, nil, func(uint32, []byte) {}); err != nil {
			return 0, err
		}
	}
	if o.MetaContext != "" {
		query, isKnown := appendString(binary.BigEndian.AppendUint32(appendString(nil, o.Export), 1), o.MetaContext), false
		if err := s.ask(optSetMetaContext, query, func(kind uint32, _ []byte) { isKnown = isKnown || kind == repMetaContext }); err != nil {
			return 0, err
		}
		if !isKnown {
			return 0, fmt.Errorf("the NBD server does not support %s", o.MetaContext)
		}
	}
	err = s.ask(optGo, append(appendString(nil, o.Export), 0, 0), func(kind uint32, data []byte) {
		if kind == repInfo && len(data) == 12 && binary.BigEndian.Uint16(data) == infoExport {
			size = int64(binary.BigEndian.Uint64(data[2:]))
		}
	})
	if size < 0 {
		return 0, fmt.Errorf("the NBD server reports an invalid disk size of %d bytes", uint64(size))
	}
	return size, err
}

func appendString(to []byte, text string) []byte {
	return append(binary.BigEndian.AppendUint32(to, uint32(len(text))), text...)
}

// ask sends an option and passes its replies to take, up to the acknowledgement.
func (s stream) ask(option uint32, data []byte, take func(kind uint32, data []byte)) error {
	if _, err := s.out.Write(appendString(binary.BigEndian.AppendUint32([]byte(optionMagic), option), string(data))); err != nil {
		return err
	}
	for {
		var head [20]byte
		if _, err := io.ReadFull(s.in, head[:]); err != nil {
			return err
		}
		kind, size := binary.BigEndian.Uint32(head[12:]), binary.BigEndian.Uint32(head[16:])
		if binary.BigEndian.Uint64(head[:]) != optionReplyMagic || size > maxOptionReply {
			return errServerVersion
		}
		body := make([]byte, size)
		if _, err := io.ReadFull(s.in, body); err != nil {
			return err
		}
		switch {
		case kind&repError != 0:
			return fmt.Errorf("option %d is refused: %s", option, body)
		case kind == repAck:
			return nil
		}
		take(kind, body)
	}
}

// Transmission flags of an export.
const (
	FlagReadOnly    = 1 << 1
	FlagFlush       = 1 << 2
	FlagTrim        = 1 << 5
	FlagWriteZeroes = 1 << 6
	FlagMultiConn   = 1 << 8 // all connections see the same content

	flagHasFlags = 1
)

// An Export is what a server says of a disk.
type Export struct {
	Size  int64 // bytes
	Flags uint16
}

func (e Export) encode() []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, uint64(e.Size)), e.Flags|flagHasFlags)
}

// Accept is the handshake of a server with simple replies. It returns the name of the export that the
// client has chosen.
func Accept(in io.Reader, out io.Writer, find func(name string) (Export, bool)) (name string, err error) {
	if _, err := out.Write(binary.BigEndian.AppendUint16([]byte(serverMagic), handshakeFlags)); err != nil {
		return "", err
	}
	var flags [4]byte
	if _, err := io.ReadFull(in, flags[:]); err != nil {
		return "", err
	}
	isPadded := binary.BigEndian.Uint32(flags[:])&flagNoZeroes == 0
	for isChosen := false; !isChosen && err == nil; {
		name, isChosen, err = stream{in, out}.answerOption(find, isPadded)
	}
	return name, err
}

func (s stream) answerOption(find func(string) (Export, bool), isPadded bool) (name string, isChosen bool, err error) {
	var head [16]byte
	if _, err := io.ReadFull(s.in, head[:]); err != nil {
		return "", false, err
	}
	option, size := binary.BigEndian.Uint32(head[8:]), binary.BigEndian.Uint32(head[12:])
	if string(head[:8]) != optionMagic || size > maxOption {
		return "", false, errClientVersion
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(s.in, data); err != nil {
		return "", false, err
	}
	switch option {
	case optExportName:
		export, ok := find(string(data))
		if !ok {
			return "", false, fmt.Errorf("there is no disk named '%s'", data)
		}
		answer := export.encode()
		if isPadded {
			answer = append(answer, make([]byte, 124)...)
		}
		_, err := s.out.Write(answer)
		return string(data), true, err
	case optInfo, optGo:
		name = leadingString(data)
		export, ok := find(name)
		if !ok {
			return "", false, s.reply(option, repUnknown, nil)
		}
		if err := s.reply(option, repInfo, append([]byte{0, infoExport}, export.encode()...)); err != nil {
			return "", false, err
		}
		return name, option == optGo, s.reply(option, repAck, nil)
	case optAbort:
		return "", false, errors.Join(s.reply(option, repAck, nil), io.EOF)
	}
	return "", false, s.reply(option, repUnsupported, nil)
}

// leadingString is the inverse of appendString.
func leadingString(data []byte) string {
	if len(data) < 4 || uint64(binary.BigEndian.Uint32(data)) > uint64(len(data)-4) {
		return ""
	}
	return string(data[4 : 4+binary.BigEndian.Uint32(data)])
}

func (s stream) reply(option, kind uint32, data []byte) error {
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, optionReplyMagic), option)
	_, err := s.out.Write(appendString(binary.BigEndian.AppendUint32(head, kind), string(data)))
	return err
}
