package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"syscall"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/layout/pvefs"
)

// refused finds the path in the text of an error that has lost its kind on the way.
var refused = lazyregexp.New(`(/[^\s:'"]+): ` + regexp.QuoteMeta(syscall.EACCES.Error()))

// explainQuorum puts "no quorum" first in an error that has this cause. All that programs see of it
// is EACCES on some path.
func explainQuorum(err error) error {
	if err == nil {
		return nil
	}
	call, ok := pvefs.FailedCall(err)
	if !ok || !errors.Is(call, syscall.EACCES) {
		m := refused.FindStringSubmatch(err.Error())
		if m == nil {
			return err
		}
		call = &fs.PathError{Path: m[1], Err: syscall.EACCES}
	}
	tree, ok := pvefs.Containing(call.Path)
	switch {
	case !ok:
	case tree.IsReadOnly():
		return fmt.Errorf("no quorum: %s is read-only until a majority of the nodes is online, see 'pvecm status' (%w)", tree.Dir(), err)
	case tree.IsDueToQuorum(call):
		return fmt.Errorf("no quorum: %s was read-only for a moment, and is writable again (%w)", tree.Dir(), err)
	}
	return err
}
