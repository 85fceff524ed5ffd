package blob

import (
	"encoding/binary"
	"slices"
)

const (
	leastSampled = 1 << 20 // bytes; less is compressed at no cost to speak of
	fileBlock    = 4096    // files begin at multiples of this on a disk

	// The step is no power of two, so that samples meet every part of a database's pages.
	sampleSize = 512
	sampleStep = 16<<10 + sampleSize

	// A sample of random bytes has 511 pairs of equal ones, give or take 23. Base64 has 2,044.
	mostPairs = 700
)

// looksRandom reports whether content is encrypted or compressed already. It judges by samples,
// in a tenth of the time in which zstd finds that out; an error costs room or time, never data.
func looksRandom(content []byte) bool {
	if len(content) < leastSampled {
		return false
	}
	for at := 0; at+sampleSize <= len(content); at += sampleStep {
		if equalPairs(content[at:][:sampleSize]) > mostPairs {
			return false
		}
	}
	return !repeatsABlock(content)
}

// equalPairs counts the pairs of places in a sample that have the same byte.
func equalPairs(sample []byte) (pairs int) {
	var seen [256]uint16
	for _, b := range sample {
		pairs += int(seen[b])
		seen[b]++
	}
	return pairs
}

// repeatsABlock reports whether two blocks begin alike, as those of two copies of a file do.
func repeatsABlock(content []byte) bool {
	heads := make([]uint64, len(content)/fileBlock)
	for n := range heads {
		heads[n] = binary.LittleEndian.Uint64(content[n*fileBlock:])
	}
	slices.Sort(heads)
	return len(slices.Compact(heads)) < len(content)/fileBlock
}
