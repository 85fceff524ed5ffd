package pvecm

import (
	"errors"
	"io/fs"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

func TestTheSavesOfAJoinAreRepeatedOnlyForLackOfQuorum(t *testing.T) {
	for _, c := range []struct {
		results []error // the last one is repeated
		want    error
	}{
		{[]error{unix.EACCES, unix.EINPROGRESS, nil}, nil},
		{[]error{unix.ENOSPC, nil}, unix.ENOSPC},
		{[]error{unix.EACCES}, unix.EACCES},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			got := retryWithoutQuorum(t.Context(), func() error {
				calls++
				if err := c.results[min(calls, len(c.results))-1]; err != nil {
					return &fs.PathError{Op: "mkdir", Path: "nodes/n2", Err: err}
				}
				return nil
			})
			if !errors.Is(got, c.want) {
				t.Errorf("after %v: got %v, want %v", c.results, got, c.want)
			}
		})
	}
}
