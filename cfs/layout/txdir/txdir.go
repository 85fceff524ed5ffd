// Package txdir names the files through which programs use transactions, for pmxcfs and its clients.
// etcpve-transactions(7) describes them.
package txdir

import "strings"

// Directories in the root of the mount. No listing shows them.
const (
	Dir        = ".tx"         // a directory for each open transaction
	Committing = ".committing" // the same trees, read-only, for policy checks
	Methods    = ".methods"    // the same trees, for built-in methods: mv locks Dir while policy checks run
)

// Files in the directory of a transaction. No listing shows them.
const (
	Diff     = ".diff"     // read: the changes as a unified diff
	Changes  = ".changes"  // read: a line "A|M|D PATH" for each file
	Check    = ".check"    // read: why a commit would be refused now
	Errors   = ".errors"   // read: why the last commit was refused
	Warnings = ".warnings" // read: broken references that do not stop a commit
	Plan     = ".plan"     // read: what the agents would do
	Message  = ".message"  // the message for the history
	Author   = ".author"   // the author for the history
	Timeout  = ".confirm"  // the time within which the commit must be confirmed
	Method   = ".method"   // the built-in method that has made its own checks
	Reset    = ".reset"    // write: paths whose changes are dropped
	Commit   = ".commit"   // write: commits; then read: the index of the log
)

// MethodLinks are the virtual files that the transaction of a built-in method has as links, so that
// code which is written for the tree works in it.
var MethodLinks = []string{".history", ".members"}

// Requests is the file in Dir from which an agent reads a line "NAME SERIAL" for each plan that is
// asked for. It writes the plan to the file Answer(SERIAL) of the transaction NAME.
const Requests = ".requests"

// Answer returns the name of the file that takes the answer to a request for a plan.
func Answer(serial string) string { return Plan + "." + serial }

// Endings of names in Dir. NAME is renamed to NAME.commit, and NAME.pending to one of the last two.
const (
	CommitEnding   = ".commit"
	PendingEnding  = ".pending"
	ConfirmEnding  = ".confirm"
	RollbackEnding = ".rollback"
)

// MaxName is the length of the longest name of a transaction.
const MaxName = 64

// IsName reports whether a transaction can have a name: letters, digits, hyphens and underscores.
func IsName(name string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	return name != "" && len(name) <= MaxName && strings.Trim(name, allowed) == ""
}
