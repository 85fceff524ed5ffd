package pvefs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
)

// An explained is an error of the cluster file system with its reason, which an errno cannot carry.
type explained struct {
	reason string
	cause  error
}

func (e *explained) Error() string { return e.reason }
func (e *explained) Unwrap() error { return e.cause }

// Explain replaces the text of an error with which the cluster file system has refused a change:
// by the checker's reason, the tree's limits, or the lack of quorum. Any other error is returned as it is.
func Explain(err error) error {
	if _, done := errors.AsType[*explained](err); done || err == nil {
		return err
	}
	if call, ok := FailedCall(err); ok {
		return explain(call.Path, err)
	}
	return err
}

// nearlyFull is the usage in percent from which one file, or the reserve for root, can be what is missing.
// Below it, the disk of the database is full.
const nearlyFull = 89

// explain is Explain for a change of a known file.
func explain(path string, err error) error {
	invalid := errors.Is(err, syscall.EINVAL)
	if !invalid && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EACCES) && !errors.Is(err, syscall.EINPROGRESS) {
		return err
	}
	tree, ok := Containing(path)
	switch {
	case !ok:
	case invalid:
		if reason := tree.lastRefusal(strings.TrimPrefix(path, tree.dir+"/")); reason != "" {
			return &explained{reason, err}
		}
	case errors.Is(err, syscall.ENOSPC):
		if usage, isMounted := tree.Usage(); isMounted && usage.Percent() >= nearlyFull {
			return &explained{fmt.Sprintf("cannot save %s: no space left on device: %s is full (%s); delete files that do not belong there", path, tree.dir, usage), err}
		}
	case errors.Is(err, syscall.EINPROGRESS):
		return &explained{"the cluster has not confirmed the change - no quorum? It may still be applied; check " + path, err}
	case tree.IsDueToQuorum(err):
		return &explained{"cluster not ready - no quorum?", err}
	}
	return err
}

// lastRefusal returns the newest line of .rejected about a file, as "FILE:LINE:COLUMN: KEY: REASON".
func (t Tree) lastRefusal(name string) string {
	text, _ := t.ReadFile(".rejected") // without it no reason is known
	for _, line := range slices.Backward(strings.Split(string(text), "\n")) {
		if fields := strings.SplitN(line, " ", 3); len(fields) == 3 && strings.HasPrefix(fields[2], name+":") {
			return fields[2]
		}
	}
	return ""
}
