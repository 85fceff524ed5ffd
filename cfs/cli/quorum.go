package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/members"
)

// refused finds the path in the text of an error that has lost its kind on the way.
var refused = lazyregexp.New(`(/[^\s:'"]+): ` + regexp.QuoteMeta(syscall.EACCES.Error()))

// lacksQuorum puts "no quorum" first in an error that comes from a cluster file system
// which takes no changes. All that programs see of that is EACCES on some path.
func lacksQuorum(err error) error {
	if err == nil {
		return nil
	}
	path := ""
	var one *fs.PathError
	var two *os.LinkError
	switch m := refused.FindStringSubmatch(err.Error()); {
	case errors.As(err, &one) && errors.Is(one, fs.ErrPermission):
		path = one.Path
	case errors.As(err, &two) && errors.Is(two, fs.ErrPermission):
		path = two.New
	case m != nil:
		path = m[1]
	}
	for dir := filepath.Dir(path); path != "" && strings.HasPrefix(dir, "/"); dir = filepath.Dir(dir) {
		if text, e := os.ReadFile(filepath.Join(dir, ".members")); e == nil {
			m, e := members.Parse(text)
			info, unseen := os.Stat(filepath.Join(dir, "nodes")) // without quorum no write bits are shown
			if e == nil && m.Cluster && !m.Quorate || unseen == nil && info.Mode().Perm()&0o222 == 0 {
				return fmt.Errorf("no quorum: %s is read-only until a majority of the nodes is online, see 'pvecm status' (%w)", dir, err)
			}
			return err
		}
		if dir == "/" {
			break
		}
	}
	return err
}
