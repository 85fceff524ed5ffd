// Package multisha computes the SHA-256 of several messages at once, one in each lane of the
// processor's vector registers. That is for x86 processors without SHA instructions, such as all
// Xeons before Ice Lake; others use crypto/sha256.
//
// It owns the choice between the two. It never keeps a message.
package multisha

import (
	"crypto/sha256"
	"slices"
)

// Lanes returns how many messages are best hashed together.
func Lanes() int { return lanes }

// minGroup is the number of messages from which vectors are faster.
const minGroup = 3

// Sums returns the SHA-256 of each message followed by a suffix. Neighbours of the same length
// are hashed together.
func Sums[Sum ~[sha256.Size]byte](messages [][]byte, suffix []byte) []Sum {
	sums := make([]Sum, 0, len(messages))
	for len(messages) > 0 {
		n := 1
		for n < min(len(messages), lanes) && len(messages[n]) == len(messages[0]) {
			n++
		}
		hash := serial
		if n >= minGroup {
			hash = parallel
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
