package vma

import (
	"errors"
	"fmt"
	"io"
	"math/bits"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/spill"
	"etcpve/agents/storage/seekable"
)

// A Disk of an archive can be read at any place, by several goroutines at a time.
type Disk struct {
	Name string // drive-scsi0
	Size int64  // bytes

	file io.ReaderAt

	// places has a word for each cluster: where in the archive its first block lies, above the
	// 16 bits of its mask.
	places spill.Buffer
}

// ErrSequential says that an archive has to be decompressed as a whole.
var ErrSequential = errors.New("the archive is compressed without a seek table, so it can only be read from the beginning")

// Index finds the disks of an archive that is plain or in the seekable format of zstd. It reads
// the heads of the extents, one for every 3.7 MiB at most, and none of the content.
func Index(file io.ReaderAt, size int64) (*Archive, []*Disk, error) {
	head := make([]byte, compressed.HeadSize)
	if _, err := file.ReadAt(head, 0); err != nil || compressed.Ending(head) == "" {
		return index(file, size) // which says what is wrong
	}
	plain, err := seekable.NewReader(file, size)
	if errors.Is(err, seekable.ErrNoTable) {
		err = ErrSequential
	}
	if err != nil {
		return nil, nil, err
	}
	return index(plain, plain.Size())
}

func index(file io.ReaderAt, size int64) (*Archive, []*Disk, error) {
	from := io.NewSectionReader(file, 0, size)
	a, err := Open(from)
	if err != nil {
		return nil, nil, err
	}
	byDevice := map[*Device]*Disk{}
	var disks []*Disk
	for _, d := range a.Devices {
		disk := &Disk{Name: d.Name, Size: d.Size, file: file}
		disks, byDevice[d] = append(disks, disk), disk
	}
	head := make([]byte, extentSize)
	for {
		if _, err := io.ReadFull(from, head); errors.Is(err, io.EOF) {
			return a, disks, a.complete()
		} else if err != nil {
			return nil, nil, readError("extent", err)
		}
		at, _ := from.Seek(0, io.SeekCurrent) // never fails
		err := a.clusters(head, func(d *Device, number uint32, mask uint16) (int, error) {
			if mask == 0 {
				return 0, nil
			}
			blocks, place := bits.OnesCount16(mask), uint64(at)<<16|uint64(mask)
			at += int64(blocks) * blockSize
			return blocks, byDevice[d].places.SetWord(int64(number), place)
		})
		if err == nil && at > size {
			return nil, nil, noEnd(io.EOF)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("vma: %w", err)
		}
		_, _ = from.Seek(at, io.SeekStart) // never fails
	}
}

// ReadAt reads what was on the disk.
func (d *Disk) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < 0 {
		return 0, fmt.Errorf("vma: the backup has no data for disk '%s' at offset %d", d.Name, offset)
	}
	short := int64(len(p)) > d.Size-offset
	if short {
		p = p[:max(d.Size-offset, 0)]
	}
	for n < len(p) {
		at := offset + int64(n)
		place, err := d.places.Word(at / ClusterSize)
		if err != nil {
			return n, err
		}
		block := int(at % ClusterSize / blockSize)
		there := place>>block&1 != 0
		end := block + 1 // of the blocks that are like this one
		for end < ClusterSize/blockSize && (place>>end&1 != 0) == there {
			end++
		}
		piece := p[n:min(len(p), n+int(at/ClusterSize*ClusterSize+int64(end)*blockSize-at))]
		if !there {
			clear(piece)
		} else {
			before := bits.OnesCount16(uint16(place) & (1<<block - 1))
			from := int64(place>>16) + int64(before)*blockSize + at%blockSize
			if m, err := d.file.ReadAt(piece, from); m < len(piece) {
				return n + m, fmt.Errorf("vma: '%s': cluster %d: %w", d.Name, at/ClusterSize, noEnd(err))
			}
		}
		n += len(piece)
	}
	if short {
		err = io.EOF
	}
	return n, err
}
