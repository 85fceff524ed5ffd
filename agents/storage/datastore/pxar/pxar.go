// Package pxar reads and writes the pxar file archives of Proxmox Backup Server, and their catalogs.
//
// A single file can be found without reading the others. The reader uses the types of archive/tar,
// so callers handle both formats alike, and it treats all input as untrusted.
package pxar

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/dchest/siphash"

	"etcpve/agents/kit/fileflags"
)

// Kinds of items. An item is its kind, its size with these 16 bytes, and its content; all
// numbers are little-endian.
const (
	itemVersion     = 0x730f6c75df16a40d
	itemPrelude     = 0xe309d79d9f7b771b
	itemEntry       = 0xd5956474e588acef
	itemOldEntry    = 0x11da850a1c1cceff
	itemName        = 0x16701121063917b3
	itemXattr       = 0x0dab0229b57dcd03
	itemUser        = 0x2ce8540a457d55b8
	itemGroup       = 0x136e3eceb04c03ab
	itemOwnGroup    = 0x10868031e9582876
	itemDefault     = 0xbbbb13415a6896f5
	itemDefaultUser = 0xc89357b40532cd1f
	itemDefaultGrp  = 0xf90a8a5816038ffe
	itemCapability  = 0x2da9dd9db5f7fb67
	itemProject     = 0xe07540e82f7d1cbb
	itemPayload     = 0x28147a1b0b7c1a25
	itemPayloadRef  = 0x419d3d6bc4ba977e
	itemSymlink     = 0x27f971e7dbf5dc5f
	itemDevice      = 0x9fc9e906586d5ce9
	itemHardlink    = 0x51269c8422bd7275
	itemGoodbye     = 0x2fec4fa642d5731d
)

const (
	headSize  = 16   // bytes of an item before its content
	longest   = 4096 // bytes of a name or a path
	tableSize = 24   // bytes of an entry of a directory's index
	tail      = 0xef5eed5b753e1555
)

// Names of files that say what an archive does not have.
const (
	ExcludeFile = ".pxarexclude"     // of a directory, by whoever owns it
	GivenFile   = ".pxarexclude-cli" // what the archive was made with; no file of the directory
)

// storedFlags are the bits that an archive has for the flags of a file.
var storedFlags = map[fileflags.Flags]uint64{
	fileflags.Append: 0x10000, fileflags.NoAtime: 0x20000, fileflags.Compress: 0x40000, fileflags.NoCOW: 0x80000,
	fileflags.NoDump: 0x100000, fileflags.DirSync: 0x200000, fileflags.Immutable: 0x400000, fileflags.Sync: 0x800000,
	fileflags.NoCompress: 0x1000000, fileflags.ProjectInherit: 0x2000000,
}

// hashOf is what names are ordered by in the index of a directory.
func hashOf(name string) uint64 {
	return siphash.Hash(0x83ac3f1cfbb450db, 0xaa4f1b6879369fbd, []byte(name))
}

// A child is an entry of a directory's index.
type child struct{ hash, at, size uint64 } // at and size are those of the name and what follows

// treeOrder puts children into the order of a binary tree that is filled from the left,
// level by level: those below i are at 2i+1 and 2i+2.
func treeOrder(all []child) []child {
	slices.SortFunc(all, func(a, b child) int { return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.at, b.at)) })
	tree, next := make([]child, len(all)), 0
	var fill func(i int)
	fill = func(i int) {
		if i < len(tree) {
			fill(2*i + 1)
			tree[i] = all[next]
			next++
			fill(2*i + 2)
		}
	}
	fill(0)
	return tree
}

// appendItem adds an item of numbers.
func appendItem(b []byte, kind uint64, numbers ...uint64) []byte {
	b = binary.LittleEndian.AppendUint64(b, kind)
	b = binary.LittleEndian.AppendUint64(b, uint64(headSize+8*len(numbers)))
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}
