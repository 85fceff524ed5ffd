// Package users caches which files local users other than root may access, and queues the open
// questions for the Authorizer.
//
// The Authorizer is a root process, trusted while it keeps its file open. Without one, no extra
// access is granted.
package users

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcpve/cfs/format/rights"
)

// ErrDenied is why a user may not do something.
var ErrDenied = errors.New("permission denied")

// What a user may do with a file, as the permission bits have it.
const (
	Read  uint32 = 4
	Write uint32 = 2
)

const (
	patience = 5 * time.Second        // for how long a question waits for its answer
	beat     = time.Second            // how often a judge is woken, as a read that waits cannot be taken back
	rest     = 200 * time.Millisecond // before the judge is told again that the tree is another one
)

// Users is what is known of all.
type Users struct {
	known atomic.Pointer[known] // nil without a judge, or without users
	told  func(paths []string)  // hears of paths with which somebody may do something else now

	mu      sync.Mutex // guards what follows
	judge   *Authorizer
	last    uint64 // number of a question
	waiting map[uint64]chan rights.Answer
}

// New returns what is known without a judge. told is called for the paths of which the
// permission bits are others.
func New(told func(paths []string)) *Users {
	return &Users{told: told, waiting: map[uint64]chan rights.Answer{}}
}

// Name returns the name of a user in the cluster, "" if there is none.
func (u *Users) Name(uid uint32) string {
	if k := u.known.Load(); k != nil && uid != 0 {
		return k.names[uid]
	}
	return ""
}

// May returns what a user may do with the file or directory at path.
func (u *Users) May(uid uint32, path string) uint32 {
	if k := u.known.Load(); k != nil {
		return k.bitsOf(uid, path)
	}
	return 0
}

// Bits returns what at least one user may do at path: the permission bits of others.
func (u *Users) Bits(path string) uint32 {
	if k := u.known.Load(); k != nil {
		return k.all[path]
	}
	return 0
}

// Render lists what is known, a line for each file of a user.
func (u *Users) Render() []byte {
	var lines []string
	if k := u.known.Load(); k != nil {
		for uid := range k.may {
			for path := range k.all {
				bits := k.bitsOf(uid, path)
				if bits == 0 {
					continue
				}
				letters := []byte("--")
				if bits&Read != 0 {
					letters[0] = 'r'
				}
				if bits&Write != 0 {
					letters[1] = 'w'
				}
				lines = append(lines, fmt.Sprintf("%s %s %s\n", path, k.names[uid], letters))
			}
		}
	}
	slices.Sort(lines)
	return []byte(strings.Join(lines, ""))
}

// learn replaces what is known.
func (u *Users) learn(a rights.Answer) {
	k := newKnown(a)
	before := u.known.Swap(k)
	var changed []string
	for path, bits := range before.bits() {
		if k.bits()[path] != bits {
			changed = append(changed, path)
		}
	}
	for path := range k.bits() {
		if _, was := before.bits()[path]; !was {
			changed = append(changed, path)
		}
	}
	if len(changed) > 0 {
		u.told(changed)
	}
}

// Ask has the judge decide whether a user may save something. It returns why not, or nil.
func (u *Users) Ask(ctx context.Context, uid uint32, q rights.Question) error {
	q.User = u.Name(uid)
	a, err := u.ask(ctx, q)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %s: %w", ErrDenied, q.Path, err)
	case a.Refused != "":
		return fmt.Errorf("%w: %s", ErrDenied, a.Refused)
	}
	return nil
}

// AskRollback returns why a user or token could no longer make the changes of a transaction, by their paths.
func (u *Users) AskRollback(ctx context.Context, requester string, r rights.Rollback) (map[string]string, error) {
	a, err := u.ask(ctx, rights.Question{User: requester, Rollback: &r})
	if err == nil && a.Refused != "" {
		err = errors.New(a.Refused)
	}
	return a.RefusedChanges, err
}

func (u *Users) ask(ctx context.Context, q rights.Question) (a rights.Answer, err error) {
	answer := make(chan rights.Answer, 1)
	u.mu.Lock()
	judge := u.judge
	u.last++
	q.ID = u.last
	if judge != nil {
		u.waiting[q.ID] = answer
		judge.put(q)
	}
	u.mu.Unlock()
	if judge == nil {
		return a, errors.New("the users agent, which checks file permissions for users other than root, is not running on this node")
	}
	defer func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		delete(u.waiting, q.ID)
	}()
	select {
	case a = <-answer:
		return a, nil
	case <-time.After(patience):
		return a, errors.New("the users agent, which checks file permissions for users other than root, does not answer")
	case <-ctx.Done():
		return a, errors.New("the file system is being unmounted")
	}
}

// Changed tells the judge that the tree is another one.
func (u *Users) Changed() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.judge != nil && !u.judge.stale {
		u.judge.stale = true
		u.judge.wake()
	}
}

// An Authorizer is a program that has the file open.
type Authorizer struct {
	of   *Users
	more chan struct{} // has room for one: there is something to read

	// What follows is guarded by the lock of the users.
	stale     bool // the tree has changed since the judge was told
	told      time.Time
	questions []byte

	ahead   sync.Mutex // guards partial
	partial []byte     // the beginning of an answer
}

// NewAuthorizer makes whoever has just opened the file the judge, instead of any other.
func (u *Users) NewAuthorizer() *Authorizer {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.judge = &Authorizer{of: u, more: make(chan struct{}, 1), stale: true}
	u.judge.wake()
	return u.judge
}

func (j *Authorizer) wake() {
	select {
	case j.more <- struct{}{}:
	default:
	}
}

// put adds a question. The caller holds the lock of the users.
func (j *Authorizer) put(q rights.Question) {
	line, _ := json.Marshal(q) // of strings and bytes
	j.questions = append(append(j.questions, line...), '\n')
	j.wake()
}

// Read fills b with questions, and with an empty line if there is none for a while.
func (j *Authorizer) Read(cancel <-chan struct{}, b []byte) (n int, ok bool) {
	quiet := time.NewTimer(beat)
	defer quiet.Stop()
	for {
		var due <-chan time.Time
		j.of.mu.Lock()
		if wait := rest - time.Since(j.told); j.stale && wait > 0 {
			due = time.After(wait)
		} else if j.stale && len(j.questions) == 0 {
			j.stale, j.told = false, time.Now()
			j.put(rights.Question{})
		}
		n = copy(b, j.questions)
		j.questions = j.questions[n:]
		j.of.mu.Unlock()
		if n > 0 {
			return n, true
		}
		select {
		case <-j.more:
		case <-due:
		case <-quiet.C:
			return copy(b, "\n"), true
		case <-cancel:
			return 0, false
		}
	}
}

// maxAnswer is the longest line that a judge may write.
const maxAnswer = 64 << 20

// Write takes answers, which may come in parts.
func (j *Authorizer) Write(part []byte) error {
	j.ahead.Lock()
	defer j.ahead.Unlock()
	j.partial = append(j.partial, part...)
	for {
		line, rest, whole := bytes.Cut(j.partial, []byte("\n"))
		if !whole {
			if len(j.partial) > maxAnswer {
				return errors.New("the line is too long")
			}
			return nil
		}
		var a rights.Answer
		err := json.Unmarshal(line, &a)
		if j.partial = bytes.Clone(rest); err != nil {
			return err
		}
		j.take(a)
	}
}

func (j *Authorizer) take(a rights.Answer) {
	j.of.mu.Lock()
	isJudge, answer := j.of.judge == j, j.of.waiting[a.ID]
	j.of.mu.Unlock()
	switch {
	case !isJudge:
	case a.ID == 0:
		j.of.learn(a)
	case answer != nil:
		select {
		case answer <- a:
		default: // answered before
		}
	}
}

// Close ends the judge's time: what it has said does not count any more.
func (j *Authorizer) Close() {
	j.of.mu.Lock()
	was := j.of.judge == j
	if was {
		j.of.judge = nil
	}
	j.of.mu.Unlock()
	if was {
		j.of.learn(rights.Answer{})
	}
}
