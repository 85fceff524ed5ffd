package nbd

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"
)

func FuzzAccept(f *testing.F) {
	option := func(number uint32, data []byte) []byte {
		return appendString(binary.BigEndian.AppendUint32([]byte(optionMagic), number), string(data))
	}
	flags, disk := []byte{0, 0, 0, handshakeFlags}, append(appendString(nil, "disk"), 0, 0)
	f.Add(slices.Concat(flags, option(optStructuredReply, nil), option(optInfo, disk), option(optGo, disk)))
	f.Add(slices.Concat(make([]byte, 4), option(optExportName, []byte("disk"))))
	f.Add(slices.Concat(flags, option(optGo, []byte{0xff, 0xff, 0xff, 0xff}), option(optAbort, nil)))
	f.Fuzz(func(t *testing.T, fromClient []byte) {
		name, err := Accept(bytes.NewReader(fromClient), io.Discard, func(name string) (Export, bool) { return Export{Size: 512}, name == "disk" })
		if err == nil && name != "disk" {
			t.Errorf("the client has got the unknown export %q", name)
		}
	})
}

func FuzzConnect(f *testing.F) {
	for _, size := range []int64{1 << 30, -1} {
		fromServer := bytes.NewBuffer(binary.BigEndian.AppendUint16([]byte(serverMagic), handshakeFlags))
		server := stream{out: fromServer}
		_ = server.reply(optStructuredReply, repAck, nil) // a buffer takes everything
		_ = server.reply(optSetMetaContext, repMetaContext, []byte("\x00\x00\x00\x01base:allocation"))
		_ = server.reply(optSetMetaContext, repAck, nil)
		_ = server.reply(optGo, repInfo, append([]byte{0, infoExport}, Export{Size: size}.encode()...))
		_ = server.reply(optGo, repAck, nil)
		f.Add(fromServer.Bytes())
	}
	f.Fuzz(func(t *testing.T, fromServer []byte) {
		size, err := Connect(bytes.NewReader(fromServer), io.Discard, Options{Export: "disk", Structured: true, MetaContext: "base:allocation"})
		if err == nil && size < 0 {
			t.Errorf("got an export of %d bytes, want an error", size)
		}
	})
}

func FuzzHeaders(f *testing.F) {
	f.Add(Request{Command: CmdWrite, Cookie: 7, Offset: 4096, Length: 512}.Header())
	f.Add(Reply{Cookie: 7, Errno: 5}.Header())
	f.Fuzz(func(t *testing.T, input []byte) {
		if request, err := ReadRequest(bytes.NewReader(input)); err == nil {
			const afterFlags = 6
			if got := request.Header(); !bytes.HasPrefix(input[afterFlags:], got[afterFlags:]) {
				t.Errorf("the request %x is written as %x", input, got)
			}
		}
		if reply, err := ReadReply(bytes.NewReader(input)); err == nil && !bytes.HasPrefix(input, reply.Header()) {
			t.Errorf("the reply %x is written as %x", input, reply.Header())
		}
	})
}
