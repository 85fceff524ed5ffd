// Package multisha computes the SHA-256 of several messages at once on x86 processors: two by
// turns with SHA instructions, or else one in each lane of the vector registers, as on all Xeons
// before Ice Lake. Other processors use crypto/sha256.
//
// It owns the choice among these. It never keeps a message.
package multisha

import (
	"crypto/sha256"
	"slices"
)

// A method hashes a group of messages of one length.
type method struct {
	name  string
	lanes int // how many at most
	least int // from how many on it is faster than serial
	sums  func(messages [][]byte, suffix []byte) []byte
}

var (
	standard = method{"standard", 1, 1, serial}
	best     = methods()[0]
)

// Lanes returns how many messages are best hashed together.
func Lanes() int { return best.lanes }

// Sums returns the SHA-256 of each message followed by a suffix. Neighbours of the same length
// are hashed together.
func Sums[Sum ~[sha256.Size]byte](messages [][]byte, suffix []byte) []Sum {
	sums := make([]Sum, 0, len(messages))
	for len(messages) > 0 {
		n := 1
		for n < min(len(messages), best.lanes) && len(messages[n]) == len(messages[0]) {
			n++
		}
		hash := serial
		if n >= best.least {
			hash = best.sums
		}
		for sum := range slices.Chunk(hash(messages[:n], suffix), sha256.Size) {
			sums = append(sums, Sum(sum))
		}
		messages = messages[n:]
	}
	return sums
}

// serial returns the sums of messages, joined.
func serial(messages [][]byte, suffix []byte) (sums []byte) {
	for _, message := range messages {
		h := sha256.New()
		h.Write(message)
		h.Write(suffix)
		sums = h.Sum(sums)
	}
	return sums
}
