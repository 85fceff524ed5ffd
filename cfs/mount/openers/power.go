package openers

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Power is what a thread may do by other means than as a user.
type Power struct {
	groups    []string
	overrides uint64 // capabilities
}

// PowerOf returns what a thread may do; one that has ended may do nothing.
func PowerOf(thread uint32) (p Power) {
	status, _ := os.ReadFile("/proc/" + id(thread) + "/status")
	for line := range strings.Lines(string(status)) {
		key, value, _ := strings.Cut(line, ":")
		switch key {
		case "Gid", "Groups":
			p.groups = append(p.groups, strings.Fields(value)...)
		case "CapEff":
			p.overrides, _ = strconv.ParseUint(strings.TrimSpace(value), 16, 64)
		}
	}
	return p
}

// IsIn reports whether the thread belongs to a group.
func (p Power) IsIn(group uint32) bool { return slices.Contains(p.groups, id(group)) }

// ReadsAll and WritesAll report whether permission bits do not count for the thread.
func (p Power) ReadsAll() bool { return p.WritesAll() || p.overrides>>unix.CAP_DAC_READ_SEARCH&1 == 1 }

// WritesAll includes to read.
func (p Power) WritesAll() bool { return p.overrides>>unix.CAP_DAC_OVERRIDE&1 == 1 }
