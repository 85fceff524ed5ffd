package bitmaps

import (
	"encoding/binary"
	"errors"
	"os"
)

// cluster is the unit of a qcow2, as qemu-img chooses it.
const (
	clusterBits = 16
	cluster     = 1 << clusterBits
)

// CreateEmpty replaces a file by an empty qcow2 image of a size.
func CreateEmpty(path string, size int64) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(WriteEmpty(f, size), f.Close())
}

// WriteEmpty writes a qcow2 of version 3 without content (docs/interop/qcow2 of QEMU). Its clusters
// are the header, the refcount table, a refcount block, and an L1 table of zeros.
func WriteEmpty(f *os.File, size int64) error {
	const (
		refcountTable, refcountBlock, l1Table = 1 * cluster, 2 * cluster, 3 * cluster

		perEntry = cluster / 8 * cluster // bytes of the disk for one entry of the L1 table
	)
	entries := (size + perEntry - 1) / perEntry
	clusters := (l1Table + entries*8 + cluster - 1) / cluster
	order := binary.BigEndian
	image := make([]byte, refcountBlock+2*clusters)
	copy(image, "QFI\xfb")
	order.PutUint32(image[4:], 3) // version
	order.PutUint32(image[20:], clusterBits)
	order.PutUint64(image[24:], uint64(size+511)&^511)
	order.PutUint32(image[36:], uint32(entries))
	order.PutUint64(image[40:], l1Table)
	order.PutUint64(image[48:], refcountTable)
	order.PutUint32(image[56:], 1)    // clusters of that table
	order.PutUint32(image[96:], 4)    // a refcount has 1<<4 bits
	order.PutUint32(image[100:], 104) // bytes of the header
	order.PutUint64(image[refcountTable:], refcountBlock)
	for n := range clusters {
		order.PutUint16(image[refcountBlock+2*n:], 1)
	}
	if _, err := f.Write(image); err != nil {
		return err
	}
	return f.Truncate(clusters * cluster)
}
