// Package clusterlog defines the lines of the virtual file .audit, through which agents add
// entries to the cluster log and read all of it.
//
// It never stores an entry: the cluster file system keeps the log and adds node, time and number.
package clusterlog

// File is the virtual file. It has one JSON object per line, newest first, and is for root only.
const File = ".audit"

// An Entry is one line of File.
type Entry struct {
	UID      uint32 `json:"uid"`
	Time     int64  `json:"time"`
	Priority int    `json:"pri"`
	Tag      string `json:"tag"`
	PID      int    `json:"pid"`
	Node     string `json:"node"`
	User     string `json:"user"`
	Message  string `json:"msg"`
}

// Priorities, as in syslog.
const (
	Error   = 3
	Warning = 4
	Info    = 6
)

// Tags name the kinds of entry. Each kind has its own share of the log, so that a flood of one
// kind does not displace the others.
const (
	Access      = "access" // users, tokens, permissions, passwords and second factors
	Login       = "login"
	FailedLogin = "login-failure"
	Task        = "task"
)

// Shown is how many entries are listed by default.
const Shown = 50

// Page returns at most n of the entries, which are ordered newest first. Failed logins, which
// anybody can cause, fill at most half of the page as long as there are other entries.
func Page[E any](entries []E, n int, tag func(E) string) (page []E) {
	others := 0
	for _, e := range entries {
		if tag(e) != FailedLogin {
			others++
		}
	}
	failures := max(n-n/2, n-others)
	for _, e := range entries {
		if len(page) == n {
			break
		}
		if tag(e) == FailedLogin {
			if failures--; failures < 0 {
				continue
			}
		}
		page = append(page, e)
	}
	return page
}
