package nextid

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// Used is the content of layout.UsedVMIDs, which has N or N-M on each line: sorted ranges that
// neither overlap nor touch.
type Used []span

type span struct{ first, last uint32 }

// ParseUsed reads layout.UsedVMIDs, and skips the lines that CheckUsed refuses.
func ParseUsed(content string) Used {
	used, _ := parseUsed(content)
	return used
}

// CheckUsed returns why a save of layout.UsedVMIDs is refused.
func CheckUsed(content string) (refused, warnings []text.Error) {
	_, refused = parseUsed(content)
	return refused, nil
}

func parseUsed(content string) (used Used, problems []text.Error) {
	for _, l := range text.Lines(content) {
		line := strings.TrimSpace(l.Words())
		if line == "" {
			continue
		}
		from, to, isRange := strings.Cut(line, "-")
		if !isRange {
			to = from
		}
		first, e1 := strconv.ParseUint(from, 10, 32)
		last, e2 := strconv.ParseUint(to, 10, 32)
		if e1 != nil || e2 != nil || first > last {
			problems = append(problems, text.Error{File: layout.UsedVMIDs, Line: l.Number, Message: "expected a VMID, or a rising range such as 100-199"})
			continue
		}
		used = append(used, span{uint32(first), uint32(last)})
	}
	return used.joined(0), problems
}

// joined returns the ranges in order, with those joined that have at most gap VMIDs between them.
func (u Used) joined(gap uint64) (all Used) {
	for _, s := range slices.SortedFunc(slices.Values(u), func(a, b span) int { return cmp.Compare(a.first, b.first) }) {
		if n := len(all); n > 0 && uint64(s.first) <= uint64(all[n-1].last)+1+gap {
			all[n-1].last = max(all[n-1].last, s.last)
		} else {
			all = append(all, s)
		}
	}
	return all
}

func (u Used) find(vmid uint32) (span, bool) {
	i, _ := slices.BinarySearchFunc(u, vmid, func(s span, vmid uint32) int { return cmp.Compare(s.last, vmid) })
	if i == len(u) || u[i].first > vmid {
		return span{}, false
	}
	return u[i], true
}

// Has reports whether a VMID is listed.
func (u Used) Has(vmid uint32) bool {
	_, found := u.find(vmid)
	return found
}

// String returns the content of layout.UsedVMIDs.
func (u Used) String() string {
	var b strings.Builder
	for _, s := range u {
		if s.first == s.last {
			fmt.Fprintf(&b, "%d\n", s.first)
		} else {
			fmt.Fprintf(&b, "%d-%d\n", s.first, s.last)
		}
	}
	return b.String()
}

// maxUsedSize is the size in bytes that WithUsed keeps the file within.
const maxUsedSize = layout.MaxFile * 3 / 4

// WithUsed returns the content of layout.UsedVMIDs with one more VMID. If that would be too large, the
// smallest gaps between the ranges count as used too.
func WithUsed(content string, vmid uint32) string {
	used := ParseUsed(content)
	if used.Has(vmid) {
		return content
	}
	used = append(used, span{vmid, vmid})
	for gap := uint64(0); ; gap = 2*gap + 1 {
		if content = used.joined(gap).String(); len(content) <= maxUsedSize {
			return content
		}
	}
}
