package spec

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"

	"etcpve/cfs/format/interfaces"
)

// LastVLAN is the highest number of a VLAN.
const LastVLAN = 4094

// VLANs are those that a port of a VLAN-aware bridge carries.
type VLANs struct {
	Member   VIDs
	Untagged VIDs // members that leave without a tag
	PVID     int  // the member that untagged frames belong to; 0: they are dropped
}

// Access returns the VLANs of a port that carries one, untagged.
func Access(vid int) *VLANs {
	v := &VLANs{PVID: vid}
	v.Member.Add(vid, vid)
	v.Untagged.Add(vid, vid)
	return v
}

// VIDs is a set of VLAN numbers.
type VIDs [64]uint64

// Add adds a range.
func (s *VIDs) Add(first, last int) {
	for n := first; n <= last; {
		if n%64 == 0 && n+63 <= last {
			s[n/64], n = ^uint64(0), n+64
			continue
		}
		s[n/64] |= 1 << (n % 64)
		n++
	}
}

// Has reports whether a VLAN is in the set.
func (s VIDs) Has(n int) bool { return s[n/64]&(1<<(n%64)) != 0 }

// Without returns the VLANs that are not in other.
func (s VIDs) Without(other VIDs) VIDs {
	for i := range s {
		s[i] &^= other[i]
	}
	return s
}

// Ranges returns the first and last number of each run of VLANs.
func (s VIDs) Ranges() (ranges [][2]int) {
	for i, word := range s {
		for word != 0 {
			start := bits.TrailingZeros64(word)
			length := bits.TrailingZeros64(^(word >> start))
			word &^= (1<<length - 1) << start
			first, last := i*64+start, i*64+start+length-1
			if n := len(ranges); n > 0 && ranges[n-1][1] == first-1 {
				ranges[n-1][1] = last
			} else {
				ranges = append(ranges, [2]int{first, last})
			}
		}
	}
	return ranges
}

func (s VIDs) String() string {
	var words []string
	for _, r := range s.Ranges() {
		if r[0] == r[1] {
			words = append(words, strconv.Itoa(r[0]))
		} else {
			words = append(words, fmt.Sprintf("%d-%d", r[0], r[1]))
		}
	}
	return strings.Join(words, ",")
}

// MarshalText writes the set as ranges.
func (s VIDs) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads a list of numbers and ranges. A range may end at 4095 or 4096, as it does in
// many existing files, and then ends at 4094.
func (s *VIDs) UnmarshalText(text []byte) error {
	*s = VIDs{}
	for _, word := range interfaces.List(string(text)) {
		from, to, isRange := strings.Cut(word, "-")
		if !isRange {
			to = from
		}
		first, err := strconv.Atoi(from)
		last, err2 := strconv.Atoi(to)
		if err != nil || err2 != nil || first < 1 || first > LastVLAN || last < first || last > 4096 {
			return fmt.Errorf("'%s' is not a VLAN or a range of VLANs between 1 and %d", word, LastVLAN)
		}
		s.Add(first, min(last, LastVLAN))
	}
	return nil
}
