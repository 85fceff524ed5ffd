// Package libzstd compresses backups with the system's zstd library, which needs a half to two thirds
// of the CPU time of the encoder in Go. Decompression stays in Go, because its input is not trusted.
package libzstd

/*
// Every Debian has the library, because dpkg needs it. These declarations are its stable
// interface since version 1.4, so building needs no development package.
#cgo LDFLAGS: -l:libzstd.so.1
#include <stddef.h>

typedef struct ZSTD_CCtx_s ZSTD_CCtx;
enum { ZSTD_c_compressionLevel = 100, ZSTD_c_checksumFlag = 201 };

ZSTD_CCtx *ZSTD_createCCtx(void);
size_t ZSTD_freeCCtx(ZSTD_CCtx *);
size_t ZSTD_CCtx_setParameter(ZSTD_CCtx *, int parameter, int value);
size_t ZSTD_compress2(ZSTD_CCtx *, void *to, size_t capacity, const void *from, size_t size);
size_t ZSTD_compressBound(size_t size);
unsigned ZSTD_isError(size_t result);
const char *ZSTD_getErrorName(size_t result);
*/
import "C"

import (
	"cmp"
	"errors"
	"slices"
	"unsafe"
)

// level is the compression level, the one that Proxmox Backup Server's client uses.
const level = 1

// An Encoder writes zstd frames. Several goroutines may use it at once.
type Encoder struct {
	checksum C.int
	running  chan struct{} // one element for each frame that is being compressed
}

// NewEncoder returns an Encoder that compresses on at most so many threads. With checksum, each
// frame ends with a checksum of its content.
func NewEncoder(threads int, checksum bool) *Encoder {
	e := &Encoder{running: make(chan struct{}, max(threads, 1))}
	if checksum {
		e.checksum = 1
	}
	return e
}

// MaxFrameSize returns the largest size of a frame with so many bytes of content.
func MaxFrameSize(content int) int { return int(C.ZSTD_compressBound(C.size_t(content))) }

// AppendFrame compresses content into one frame, and appends that to buffer.
func (e *Encoder) AppendFrame(buffer, content []byte) ([]byte, error) {
	e.running <- struct{}{}
	defer func() { <-e.running }()
	state := C.ZSTD_createCCtx()
	if state == nil {
		return nil, errors.New("zstd: out of memory")
	}
	defer C.ZSTD_freeCCtx(state)
	err := cmp.Or(errorOf(C.ZSTD_CCtx_setParameter(state, C.ZSTD_c_compressionLevel, level)),
		errorOf(C.ZSTD_CCtx_setParameter(state, C.ZSTD_c_checksumFlag, e.checksum)))
	if err != nil {
		return nil, err
	}
	buffer = slices.Grow(buffer, MaxFrameSize(len(content)))
	free := buffer[len(buffer):cap(buffer)]
	size := C.ZSTD_compress2(state, unsafe.Pointer(&free[0]), C.size_t(len(free)), unsafe.Pointer(unsafe.SliceData(content)), C.size_t(len(content)))
	if err := errorOf(size); err != nil {
		return nil, err
	}
	return buffer[:len(buffer)+int(size)], nil
}

// errorOf returns the error that a result of the library stands for, if any.
func errorOf(result C.size_t) error {
	if C.ZSTD_isError(result) == 0 {
		return nil
	}
	return errors.New("zstd: " + C.GoString(C.ZSTD_getErrorName(result)))
}
