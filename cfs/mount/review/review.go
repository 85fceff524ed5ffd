// Package review checks a file before it is saved. It calls the check of the path's format, logs
// warnings, and records a refusal in the log and in the list of rejected saves.
package review

import (
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"time"

	"etcpve/cfs/format"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/mount/virtual"
)

// ErrRefused is why nothing was saved.
var ErrRefused = errors.New("content refused")

// A Checker judges one save of a file: the lines that each write completes, and
// the whole at the end.
type Checker interface {
	Write(part []byte) (refused []text.Error)
	End() (refused, warnings []text.Error)
}

// A Reviewer decides on the saves of a node.
type Reviewer struct {
	Check    func(path string) Checker      // for the file at path; nil lets everything pass
	Stock    func(path string) schema.Stock // the unknown parts and values that a save may keep; nil for none
	Vouched  *Vouched
	Rejected *virtual.Rejected
	Log      *slog.Logger
	Now      func() time.Time
	Busy     func() // is called before work that keeps a processor for long; may be nil
}

// A large file is judged in turns of so many bytes, between which others have theirs.
const (
	large = 64 << 10
	turn  = 4 << 10
)

// feed has a checker take content, and returns what is wrong if there is more than before.
func (j Reviewer) feed(c Checker, content []byte) (refused []text.Error) {
	if len(content) >= large && j.Busy != nil {
		j.Busy()
	}
	for part := range slices.Chunk(content, turn) {
		if more := c.Write(part); more != nil {
			refused = more
		}
		if len(content) > turn {
			runtime.Gosched()
		}
	}
	return refused
}

// Save judges the whole content of a file.
func (j Reviewer) Save(path string, content []byte, uid uint32) error {
	refused, warnings := j.ask(path, content)
	return j.decide(path, uid, refused, warnings)
}

// Problems returns why Save would refuse a file, and records nothing.
func (j Reviewer) Problems(path string, content []byte) []text.Error {
	refused, _ := j.ask(path, content)
	return refused
}

func (j Reviewer) decide(path string, uid uint32, refused, warnings []text.Error) error {
	j.warn(path, warnings)
	return j.Refuse(path, uid, refused)
}

// Rename judges the content of a file that takes another name, by the format that owns
// the new one, and returns what is wrong. What the owner of the old name refuses already
// may move: a guest that is older than a rule still changes nodes.
func (j Reviewer) Rename(from, to string, content []byte) (refused []text.Error) {
	refused, warnings := j.ask(to, content)
	if len(refused) > 0 {
		if before, _ := j.check(from, content); len(before) > 0 {
			return nil
		}
	}
	j.warn(to, warnings)
	return refused
}

// Refuse reports why a save is refused, if there is a reason.
func (j Reviewer) Refuse(path string, uid uint32, reasons []text.Error) error {
	if len(reasons) == 0 {
		return nil
	}
	for _, r := range reasons {
		j.Log.Warn("save refused", "path", path, "line", r.Line, "column", r.Column, "key", r.Key, "err", r.Message)
	}
	j.Rejected.Add(virtual.Rejection{Time: j.Now(), Path: path, UID: uid, Reasons: reasons})
	return ErrRefused
}

// ask returns the verdict on a save.
func (j Reviewer) ask(path string, content []byte) (refused, warnings []text.Error) {
	refused, warnings = j.check(path, content)
	refused, kept := j.excuse(path, content, refused)
	return refused, append(warnings, kept...)
}

// excuse turns into warnings the refusals for unknown parts and values that a save does not add.
// Content is nil while the file is still being written.
func (j Reviewer) excuse(path string, content []byte, refused []text.Error) (standing, kept []text.Error) {
	switch {
	case !format.HasUnknown(refused):
	case content != nil && j.Vouched.Has(content):
		return schema.StockOf(refused).Excuse(refused)
	case j.Stock != nil:
		return j.Stock(path).Excuse(refused)
	}
	return refused, nil
}

// check returns what the format says of a content by itself.
func (j Reviewer) check(path string, content []byte) (refused, warnings []text.Error) {
	if j.Check == nil {
		return nil, nil
	}
	c := j.Check(path)
	j.feed(c, content)
	return c.End()
}

func (j Reviewer) warn(path string, warnings []text.Error) {
	for _, w := range warnings {
		j.Log.Warn("save accepted with a warning", "path", path, "line", w.Line, "column", w.Column, "key", w.Key, "err", w.Message)
	}
}

// Lines judges the lines of a save as they are written: some programs ignore the error
// of close but not that of write. It stops at a write that does not continue the one
// before; the whole is judged when it is saved.
type Lines struct {
	path    string
	checker Checker
	fed     uint64 // bytes that the checker has seen
	stopped bool
}

// Write judges a part that was written at off. before is what the file holds up to
// there at the first write, which is not this writer's fault.
func (l *Lines) Write(j Reviewer, path string, before []byte, off uint64, part []byte) (refused []text.Error) {
	if l.checker == nil {
		l.path, l.checker = path, j.Check(path)
		j.feed(l.checker, before)
		l.fed = off
	}
	if l.stopped = l.stopped || off != l.fed; l.stopped {
		return nil
	}
	l.fed += uint64(len(part))
	refused, _ = j.excuse(path, nil, j.feed(l.checker, part))
	return refused
}

// Stop says that the content was changed by other means than a write.
func (l *Lines) Stop() { l.stopped = true }

// Save judges the whole content of a file, of which the lines may be judged already, and
// begins anew.
func (l *Lines) Save(j Reviewer, path string, content []byte, uid uint32) error {
	seen := *l
	*l = Lines{}
	if seen.checker == nil || seen.stopped || seen.path != path || seen.fed != uint64(len(content)) {
		return j.Save(path, content, uid)
	}
	refused, warnings := seen.checker.End()
	refused, kept := j.excuse(path, content, refused)
	return j.decide(path, uid, refused, append(warnings, kept...))
}
