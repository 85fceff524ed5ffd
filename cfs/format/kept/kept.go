// Package kept reads what the cluster file system remembers about deleted files and objects.
//
// It owns the files below priv/.kept: the records of deleted users, tokens, groups, roles, pools,
// realms, storages, VNets and guests, the last definitions of security groups, IP sets and aliases that rules still name,
// and copies of files that were removed a moment ago. It never opens a file; package keeper
// writes them.
package kept

import (
	"net/url"
	"strings"
	"time"
)

// Dir is left out of its directory's listing, so rsync, git and rm -r neither copy nor remove it.
const Dir = "priv/.kept"

// PendingPrefix and a name are the record of a transaction that waits for confirmation.
const PendingPrefix = Dir + "/pending."

// Grace is how long a file may be missing and still count as saved anew. git and rsync delete a
// file before they write it.
const Grace = 10 * time.Second

// A Kind is a kind of file in Dir that belongs to one file of the tree.
type Kind string

// The kinds of kept files.
const (
	Removed  Kind = "removed"  // the content of a file that was removed
	Vanished Kind = "vanished" // definitions that left a firewall file, in that file's syntax
)

// Path returns where that is kept for the file at path.
func (k Kind) Path(path string) string { return Dir + "/" + string(k) + "." + url.PathEscape(path) }

// Origin is the inverse of Path for the name of a file in Dir.
func (k Kind) Origin(name string) (path string, ok bool) {
	escaped, ok := strings.CutPrefix(name, string(k)+".")
	path, err := url.PathUnescape(escaped)
	return path, ok && err == nil
}
