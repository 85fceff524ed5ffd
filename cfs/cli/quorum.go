package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"syscall"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/members"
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
	case treefile.IsReadOnly(tree) || isInMinority(tree):
		return fmt.Errorf("no quorum: %s is read-only until a majority of the nodes is online, see 'pvecm status' (%w)", tree, err)
	case treefile.IsDueToQuorum(tree, call):
		return fmt.Errorf("no quorum: %s was read-only for a moment, and is writable again (%w)", tree, err)
	}
	return err
}

// isInMinority reports whether the list of members says that the node has no quorum.
func isInMinority(tree string) bool {
	text, _ := os.ReadFile(filepath.Join(tree, ".members")) // an empty text names no cluster
	m, err := members.Parse(text)
	return err == nil && m.Cluster && !m.Quorate
}
