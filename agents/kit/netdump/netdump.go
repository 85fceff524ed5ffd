// Package netdump repeats netlink dumps that the kernel has interrupted because a table changed meanwhile.
package netdump

import (
	"errors"

	"github.com/vishvananda/netlink"
)

// Tries is the usual limit.
const Tries = 20

// Retry calls dump until it is not interrupted, at most tries times, and returns its last result.
func Retry[T any](tries int, dump func() (T, error)) (result T, err error) {
	for range tries {
		if result, err = dump(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return result, err
}
