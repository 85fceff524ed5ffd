package pvefs

import (
	"fmt"
	"syscall"

	"etcpve/cfs/layout"
)

// Usage is how much of its two limits the tree has used.
type Usage struct{ Bytes, Files uint64 }

// Usage measures the tree. It returns false if nothing is mounted.
func (t Tree) Usage() (Usage, bool) {
	var fs syscall.Statfs_t
	if syscall.Statfs(t.dir, &fs) != nil || fs.Blocks*uint64(fs.Bsize) != layout.MaxTotal || fs.Files != layout.MaxInodes {
		return Usage{}, false
	}
	return Usage{(fs.Blocks - fs.Bfree) * uint64(fs.Bsize), fs.Files - fs.Ffree}, true
}

// Percent returns the used share of the limit that is nearer.
func (u Usage) Percent() float64 {
	return 100 * max(float64(u.Bytes)/layout.MaxTotal, float64(u.Files)/layout.MaxInodes)
}

// String names the usage with the limits.
func (u Usage) String() string {
	return fmt.Sprintf("%.1f of %d MiB, %d of %d files", float64(u.Bytes)/(1<<20), layout.MaxTotal>>20, u.Files, layout.MaxInodes)
}
