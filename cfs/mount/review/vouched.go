package review

import (
	"slices"
	"strings"
	"sync"

	"etcpve/cfs/layout"
)

// mostVouched is enough for all restores that run on a node at once.
const mostVouched = 256

// Vouched are the latest contents for which root has vouched: a save of one may add unknown parts and
// values. The zero value has none, and so has nil.
type Vouched struct {
	mu      sync.Mutex // guards digests
	digests []string
}

// Add takes the digest of a content.
func (v *Vouched) Add(digest []byte) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.digests = append(v.digests[max(0, len(v.digests)-mostVouched+1):], strings.TrimSpace(string(digest)))
	return nil
}

// Has reports whether root has vouched for a content.
func (v *Vouched) Has(content []byte) bool {
	if v == nil {
		return false
	}
	digest := layout.Digest(content)
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Contains(v.digests, digest)
}
