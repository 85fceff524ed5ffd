package device

import (
	"encoding/binary"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// opInterrupt is FUSE_INTERRUPT of linux/fuse.h.
const opInterrupt = 36

// unique returns the number by which the kernel knows a request.
func unique(request []byte) uint64 {
	return binary.NativeEndian.Uint64(request[unsafe.Offsetof(fuse.InHeader{}.Unique):])
}

// encode returns a structure of the protocol as it travels. Each begins with its length.
func encode[T any](message T) []byte {
	b := unsafe.Slice((*byte)(unsafe.Pointer(&message)), unsafe.Sizeof(message))
	binary.NativeEndian.PutUint32(b, uint32(len(b)))
	return b
}

func refusal(request []byte, status fuse.Status) []byte {
	return encode(fuse.OutHeader{Status: -int32(status), Unique: unique(request)})
}

func interruption(id uint64) []byte {
	return encode(fuse.InterruptIn{InHeader: fuse.InHeader{Opcode: opInterrupt, Unique: id | 1}, Unique: id})
}

func invalidation(node uint64) []byte {
	return encode(struct {
		fuse.OutHeader
		fuse.NotifyInvalInodeOut
	}{fuse.OutHeader{Status: -fuse.NOTIFY_INVAL_INODE}, fuse.NotifyInvalInodeOut{Ino: node, Off: -1}})
}
