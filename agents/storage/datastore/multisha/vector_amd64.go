package multisha

// #include <stddef.h>
// int multisha_useful(void);
// void multisha_blocks(void *state, unsigned char **messages, size_t size, _Bool avx512);
import "C"

import (
	"crypto/sha256"
	"encoding/binary"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/sys/cpu"
)

// width is the number of words in a vector.
const width = 8

var (
	avx512 = cpu.X86.HasAVX512VL
	lanes  = func() int {
		if cpu.X86.HasAVX2 && C.multisha_useful() != 0 {
			return width
		}
		return 1
	}()
)

// initial is the hash value that FIPS 180-4, 5.3.3 begins with.
var initial = [8]uint32{0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19}

// A state has each word of the hash value once for each lane.
type state [len(initial)][width]uint32

// parallel is serial for up to width messages of one length.
func parallel(messages [][]byte, suffix []byte) (sums []byte) {
	var s state
	tails := make([][]byte, len(messages))
	for lane, m := range messages {
		for word := range s {
			s[word][lane] = initial[word]
		}
		size := len(m) + len(suffix)
		padded := slices.Concat(m[len(m)&^(sha256.BlockSize-1):], suffix, []byte{0x80}, make([]byte, -(size+9)&(sha256.BlockSize-1)))
		tails[lane] = binary.BigEndian.AppendUint64(padded, 8*uint64(size))
	}
	s.blocks(messages)
	s.blocks(tails)
	for lane := range messages {
		for word := range s {
			sums = binary.BigEndian.AppendUint32(sums, s[word][lane])
		}
	}
	return sums
}

// blocks hashes the whole blocks of messages. Spare lanes repeat a message.
func (s *state) blocks(messages [][]byte) {
	if len(messages[0]) < sha256.BlockSize {
		return
	}
	var pinner runtime.Pinner
	defer pinner.Unpin()
	var starts [width]*C.uchar
	for lane := range starts {
		starts[lane] = (*C.uchar)(&messages[lane%len(messages)][0])
		pinner.Pin(starts[lane])
	}
	C.multisha_blocks(unsafe.Pointer(s), &starts[0], C.size_t(len(messages[0])), C._Bool(avx512))
}
