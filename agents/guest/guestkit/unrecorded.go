package guestkit

import (
	"errors"
	"fmt"
)

// ErrUnrecorded says that a guest runs although the record of its start is missing or damaged. Nobody
// knows which volumes and settings it has, so it can only be looked at and stopped.
var ErrUnrecorded = errors.New("without a record of how it was started; stop and start it")

// Unrecorded returns ErrUnrecorded for a guest that has a process.
func Unrecorded(pid int) error { return fmt.Errorf("runs as process %d %w", pid, ErrUnrecorded) }

// UnlessUnrecorded drops ErrUnrecorded, for callers that need only the guest's process.
func UnlessUnrecorded(err error) error {
	if errors.Is(err, ErrUnrecorded) {
		return nil
	}
	return err
}
