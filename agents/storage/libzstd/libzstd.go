// Package libzstd compresses backups with the system's zstd library, which needs a half to two thirds
// of the CPU time of the encoder in Go. Decompression stays in Go, because its input is not trusted.
package libzstd

/*
// Every Debian has the library, because dpkg needs it. It is loaded at run time, so that building
// needs no development package. The signatures are its stable interface since version 1.4.
#cgo LDFLAGS: -ldl
#include <dlfcn.h>
#include <stddef.h>

enum { ZSTD_c_compressionLevel = 100, ZSTD_c_checksumFlag = 201 };

static void *(*createCCtx)(void);
static size_t (*freeCCtx)(void *);
static size_t (*setParameter)(void *, int parameter, int value);
static size_t (*compress2)(void *, void *to, size_t capacity, const void *from, size_t size);
static unsigned (*isError)(size_t result);
static const char *(*getErrorName)(size_t result);

static const char *load(void) {
	void *lib = dlopen("libzstd.so.1", RTLD_NOW);
	if (lib && (createCCtx = dlsym(lib, "ZSTD_createCCtx")) &&
	    (freeCCtx = dlsym(lib, "ZSTD_freeCCtx")) &&
	    (setParameter = dlsym(lib, "ZSTD_CCtx_setParameter")) &&
	    (compress2 = dlsym(lib, "ZSTD_compress2")) &&
	    (isError = dlsym(lib, "ZSTD_isError")) &&
	    (getErrorName = dlsym(lib, "ZSTD_getErrorName")))
		return NULL;
	return dlerror();
}

// compress writes one frame and sets its size. It returns NULL, or the text of an error.
static const char *compress(void *to, size_t capacity, const void *from, size_t size, int level, int checksum, size_t *written) {
	void *state = createCCtx();
	if (!state)
		return "out of memory";
	size_t result = setParameter(state, ZSTD_c_compressionLevel, level);
	if (!isError(result))
		result = setParameter(state, ZSTD_c_checksumFlag, checksum);
	if (!isError(result))
		result = compress2(state, to, capacity, from, size);
	freeCCtx(state);
	*written = result;
	return isError(result) ? getErrorName(result) : NULL;
}
*/
import "C"

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"unsafe"
)

// level is the compression level, the one that Proxmox Backup Server's client uses.
const level = 1

// loadLibrary loads libzstd at its first call.
var loadLibrary = sync.OnceValue(func() error {
	runtime.LockOSThread() // dlerror's text belongs to the thread
	defer runtime.UnlockOSThread()
	return errorOf(C.load())
})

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

// MaxFrameSize returns a size that no frame with so many bytes of content exceeds. It is never below
// the library's own bound, from which on compression takes its fastest path.
func MaxFrameSize(content int) int { return content + content/256 + 64 }

// AppendFrame compresses content into one frame, and appends that to buffer.
func (e *Encoder) AppendFrame(buffer, content []byte) ([]byte, error) {
	if err := loadLibrary(); err != nil {
		return nil, err
	}
	e.running <- struct{}{}
	defer func() { <-e.running }()
	buffer = slices.Grow(buffer, MaxFrameSize(len(content)))
	free := buffer[len(buffer):cap(buffer)]
	var size C.size_t
	reason := C.compress(unsafe.Pointer(&free[0]), C.size_t(len(free)), unsafe.Pointer(unsafe.SliceData(content)), C.size_t(len(content)), level, e.checksum, &size)
	if err := errorOf(reason); err != nil {
		return nil, err
	}
	return buffer[:len(buffer)+int(size)], nil
}

// errorOf returns the error with a text from the library or its loader, or nil without one.
func errorOf(reason *C.char) error {
	if reason == nil {
		return nil
	}
	return errors.New("zstd: " + C.GoString(reason))
}
