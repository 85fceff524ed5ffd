package image

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Samples are clusters of a qcow2 file that held data or a table. If the file is truncated and grows
// again, the tables point at zeros there. The file alone does not show that, because a preallocated image
// looks the same. When a guest discards or zeroes clusters, the tables stop pointing at them.
type Samples struct {
	File     string   `json:"file"`      // changes if the file is replaced
	DiskSize int64    `json:"disk-size"` // a resize may preallocate freed clusters for the part beyond it
	Clusters []Sample `json:"clusters"`  // by offset
}

// A Sample is a cluster that was not all zeros.
type Sample struct {
	Offset  int64  `json:"at"`
	CRC     uint32 `json:"crc"`
	IsTable bool   `json:"table,omitempty"`
	IsLast  bool   `json:"last,omitempty"` // the next cluster was all zeros
}

const (
	evenSamples = 32 // are spread over the file; a few more lie close to its end
	minLost     = 2  // samples that prove a loss; a guest's small writes may have zeroed one
)

// A sampler reads the clusters of a qcow2 file, which may be in use.
type sampler struct {
	*os.File
	id            string
	size, cluster int64
	tables        qcow2Tables
	l2Offsets     []int64
}

// Resample returns the present samples of a qcow2 file, or the earlier ones if the file has lost
// their data. A device has no samples.
func Resample(path string, earlier Samples) (now Samples, hasLost bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return earlier, false, err
	}
	defer f.Close()
	s, err := newSampler(f)
	if err != nil || s == nil {
		return earlier, false, err
	}
	if s.id == earlier.File {
		if hasLost, err = s.hasLost(earlier); hasLost || err != nil {
			return earlier, hasLost, err
		}
	}
	clusters, err := s.take()
	return Samples{s.id, s.tables.diskSize, clusters}, false, err
}

// newSampler returns nil for anything but a regular file.
func newSampler(f *os.File) (*sampler, error) {
	var st unix.Statx_t
	err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &st)
	if err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, err
	}
	t, err := readTables(file{f, f, int64(st.Size)})
	if err != nil {
		return nil, err
	}
	l2Offsets, err := t.l2Offsets()
	return &sampler{f, fmt.Sprint(st.Ino, st.Btime.Sec, st.Btime.Nsec), int64(st.Size), t.clusterSize, t, l2Offsets}, err
}

func (s *sampler) read(offset int64) (crc uint32, isZero bool, err error) {
	data := make([]byte, s.cluster)
	if _, err := s.ReadAt(data, offset); err != nil && !errors.Is(err, io.EOF) {
		return 0, false, err
	}
	return crc32.ChecksumIEEE(data), bytes.Count(data, []byte{0}) == len(data), nil
}

func (s *sampler) take() (all []Sample, err error) {
	var offsets []int64
	for i := range int64(evenSamples) {
		offsets = append(offsets, s.size/evenSamples*i)
	}
	for fromEnd := int64(1 << 20); fromEnd < s.size/evenSamples; fromEnd *= 4 {
		offsets = append(offsets, s.size-fromEnd)
	}
	slices.Sort(offsets)
	for _, offset := range offsets {
		if next, err := s.Seek(offset, unix.SEEK_DATA); err == nil { // else there is none, or the file system cannot tell
			offset = next
		}
		offset -= offset % s.cluster
		crc, isZero, e1 := s.read(offset)
		_, isLast, e2 := s.read(offset + s.cluster)
		if err := errors.Join(e1, e2); err != nil {
			return nil, err
		}
		if !isZero {
			all = append(all, Sample{offset, crc, offset > 0 && slices.Contains(s.l2Offsets, offset), isLast})
		}
	}
	return slices.Compact(all), nil
}

// hasLost reports whether samples have become zeros that the image still uses. Data counts only
// together with the next cluster, because a guest that zeroes a range leaves such clusters at its edges.
func (s *sampler) hasLost(earlier Samples) (bool, error) {
	zeroed, err := s.zeroedTail(earlier.Clusters)
	if err != nil || len(zeroed) == 0 {
		return false, err
	}
	data := map[int64]bool{}
	err = s.tables.eachDataCluster(earlier.DiskSize, func(offset int64) {
		if zeroed[offset] {
			data[offset] = true
		}
	})
	lost := 0
	for _, c := range earlier.Clusters {
		isLostData := !c.IsLast && data[c.Offset] && data[c.Offset+s.cluster]
		isLostTable := c.IsTable && zeroed[c.Offset] && slices.Contains(s.l2Offsets, c.Offset)
		if isLostTable || isLostData {
			lost++
		}
	}
	return lost >= minLost, err
}

// zeroedTail tells which samples, and clusters after them, are zeros now. It looks only behind the last
// unchanged sample, since a truncation spares nothing up to the end of the file.
func (s *sampler) zeroedTail(earlier []Sample) (map[int64]bool, error) {
	zeroed := map[int64]bool{}
	for _, c := range slices.Backward(earlier) {
		crc, isZero, err := s.read(c.Offset)
		if err == nil && isZero {
			zeroed[c.Offset] = true
			_, zeroed[c.Offset+s.cluster], err = s.read(c.Offset + s.cluster)
		}
		if err != nil || crc == c.CRC {
			return zeroed, err
		}
	}
	return zeroed, nil
}
