package multisha

// #include <stddef.h>
// _Bool multisha_has_sha(void);
// void multisha_pair(void *state, unsigned char **messages, size_t size);
// void multisha_avx2(void *state, unsigned char **messages, size_t size);
// void multisha_avx512(void *state, unsigned char **messages, size_t size);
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

// methods returns those that the processor has, the fastest first.
func methods() (all []method) {
	if bool(C.multisha_has_sha()) && cpu.X86.HasSSE41 {
		all = append(all, method{"SHA", 2, 2, compression(func(s unsafe.Pointer, m **C.uchar, n C.size_t) { C.multisha_pair(s, m, n) }).sums})
	}
	if cpu.X86.HasAVX512VL {
		all = append(all, method{"AVX-512", width, 3, compression(func(s unsafe.Pointer, m **C.uchar, n C.size_t) { C.multisha_avx512(s, m, n) }).sums})
	}
	if cpu.X86.HasAVX2 {
		all = append(all, method{"AVX2", width, 3, compression(func(s unsafe.Pointer, m **C.uchar, n C.size_t) { C.multisha_avx2(s, m, n) }).sums})
	}
	return append(all, standard)
}

// A compression takes the whole blocks of messages of one size into a state.
type compression func(state unsafe.Pointer, messages **C.uchar, size C.size_t)

// initial is the hash value that FIPS 180-4, 5.3.3 begins with.
var initial = [8]uint32{0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19}

// A state has each word of the hash value once for each lane.
type state [len(initial)][width]uint32

// sums is serial for messages of one length, at most as many as the compression has lanes.
func (c compression) sums(messages [][]byte, suffix []byte) (sums []byte) {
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
	c.blocks(&s, messages)
	c.blocks(&s, tails)
	for lane := range messages {
		for word := range s {
			sums = binary.BigEndian.AppendUint32(sums, s[word][lane])
		}
	}
	return sums
}

// blocks hashes the whole blocks of messages. Spare lanes repeat a message.
func (c compression) blocks(s *state, messages [][]byte) {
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
	c(unsafe.Pointer(s), &starts[0], C.size_t(len(messages[0])))
}
