package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"syscall"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/layout/treefile"
)

// refused finds the path in the text of an error that has lost its kind on the way.
var refused = lazyregexp.New(`(/[^\s:'"]+): ` + regexp.QuoteMeta(syscall.EACCES.Error()))

// explainQuorum puts "no quorum" first in an error that has this cause. All that programs see of it
// is EACCES on some path.
func explainQuorum(err error) error {
	if err == nil {
		return nil
	}
	call, ok := treefile.FailedCall(err)
	if !ok || !errors.Is(call, syscall.EACCES) {
		m := refused.FindStringSubmatch(err.Error())
		if m == nil {
			return err
		}
		call = &fs.PathError{Path: m[1], Err: syscall.EACCES}
	}
	tree, ok := treefile.RootOf(call.Path)
	switch {
	case !ok:
	case treefile.IsReadOnly(tree):
		return fmt.Errorf("no quorum: %s is read-only until a majority of the nodes is online, see 'pvecm status' (%w)", tree, err)
	case treefile.IsDueToQuorum(tree, call):
		return fmt.Errorf("no quorum: %s was read-only for a moment, and is writable again (%w)", tree, err)
	}
	return err
}
