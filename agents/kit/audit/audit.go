// Package audit adds entries to the cluster log.
//
// An entry that cannot be written, because the cluster file system is away, is dropped: the
// log never makes a login or a task fail.
package audit

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"

	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// Log adds an entry about something that a user or token did.
func Log(tree pvefs.Tree, tag string, priority int, user, message string) {
	f, err := os.OpenFile(tree.Path(clusterlog.File), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return
	}
	defer f.Close()
	_ = json.NewEncoder(f).Encode(clusterlog.Entry{Priority: priority, Tag: tag, PID: os.Getpid(), User: user, Message: message})
}

// At most maxFailures failed logins are logged one by one within failureWindow.
const (
	maxFailures   = 30
	failureWindow = time.Minute
)

// Failures logs failed logins at a limited rate, and counts the rest.
type Failures struct {
	mu    sync.Mutex // guards what follows
	since time.Time
	count int
}

// invalidName stands for a login name that is no user ID. It may be a mistyped password.
const invalidName = "(invalid)"

// Log records a failed login from an address. Of what the client sent, only a well-formed
// user or token ID is logged, so nobody can forge an entry.
func (f *Failures) Log(tree pvefs.Tree, name, address string) {
	if !f.admit(tree) {
		return
	}
	_, _, isToken := user.CutToken(name)
	if len(name) > 128 || !isToken && !user.IsUser(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) || unicode.IsSpace(r) }) {
		name = invalidName
	}
	Log(tree, clusterlog.FailedLogin, clusterlog.Warning, name, fmt.Sprintf("authentication failure; rhost=%s user=%s", address, name))
}

// admit counts a failure and reports whether it gets its own entry. The others are summed up
// when the window ends.
func (f *Failures) admit(tree pvefs.Tree) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count <= maxFailures && time.Since(f.since) >= failureWindow {
		f.since, f.count = time.Now(), 0
	}
	if f.count++; f.count == maxFailures+1 {
		time.AfterFunc(failureWindow-time.Since(f.since), func() { f.summarize(tree) })
	}
	return f.count <= maxFailures
}

func (f *Failures) summarize(tree pvefs.Tree) {
	f.mu.Lock()
	more := f.count - maxFailures
	f.count = 0
	f.mu.Unlock()
	Log(tree, clusterlog.FailedLogin, clusterlog.Warning, "-", fmt.Sprintf("%d more authentication failures in the last minute; see the node's journal", more))
}
