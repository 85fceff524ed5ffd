// Package gitcall runs pvegit, the program that speaks to git repositories, and defines its
// requests and answers.
//
// Each operation is one process. So the git library is not part of the executable that all tools
// share, its memory is returned after each fetch, and a server that hangs can be cut off.
package gitcall

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"etcpve/cfs/format/secret"
)

// The files with credentials and trusted keys, relative to Repository.Secrets.
const (
	TokenFile      = "token"
	CAFile         = "ca.pem"
	KeyFile        = "ssh-key"
	KnownHostsFile = "known_hosts"
	SSHSignersFile = "allowed_signers"
	PGPSignersFile = "signers.asc"
)

// A Repository is a branch of a remote repository and its local copy.
type Repository struct {
	URL, Branch string
	Path        string // the directory in the repository that stands for the root of the tree; "" for all of it
	Username    string // for HTTPS
	Proxy       string // for HTTPS; it is tried before a direct connection
	SignedOnly  bool
	Secrets     string // the directory with credentials and trusted keys
	Cache       string // the directory of the local copy
	Program     string `json:"-"`
}

// IsTag reports whether Branch names a tag, as refs/tags/NAME.
func (r Repository) IsTag() bool { return strings.HasPrefix(r.Branch, "refs/tags/") }

// An Operation is what a request asks for.
type Operation string

// The operations.
const (
	OpFetch  Operation = "fetch"
	OpRead   Operation = "read"
	OpCommit Operation = "commit"
	OpPush   Operation = "push"
)

// A Request is the standard input of pvegit.
type Request struct {
	Repository
	Operation Operation
	Commit    string
	Since     []string
	Edits     []Edit
}

// A Commit describes a commit of the branch.
type Commit struct {
	Hash, Email, Subject string
	Untrusted            string // why its signature is not accepted; only with SignedOnly
}

// Fetched is the result of a fetch.
type Fetched struct {
	Head    string
	Since   string   // the first of the known commits that is in the history of Head; "" if none is
	Commits []Commit // after Since, oldest first; only the head if Since is ""
	Related bool     // Since is "", but a known commit and Head have a common ancestor
}

// A Snapshot is the configuration in one commit.
type Snapshot struct {
	Files   map[string][]byte
	Ignored []string
	Invalid string // why the commit cannot be applied
	Missing bool   // the local copy does not have the commit
}

// An Edit is a commit that is to be created. Nil content removes a file.
type Edit struct {
	Author, Message string
	Files           map[string][]byte
}

// Fetch updates the local copy and lists the new commits.
func (r Repository) Fetch(ctx context.Context, known ...string) (Fetched, error) {
	return call[Fetched](ctx, Request{Repository: r, Operation: OpFetch, Since: known})
}

// Read returns the configuration files of a commit in the local copy.
func (r Repository) Read(ctx context.Context, commit string) (Snapshot, error) {
	return call[Snapshot](ctx, Request{Repository: r, Operation: OpRead, Commit: commit})
}

// Commit creates commits on top of a parent in the local copy, and returns the last one.
func (r Repository) Commit(ctx context.Context, parent string, edits []Edit) (string, error) {
	return call[string](ctx, Request{Repository: r, Operation: OpCommit, Commit: parent, Edits: edits})
}

// Push moves the remote branch forward to a commit.
func (r Repository) Push(ctx context.Context, commit string) error {
	_, err := call[struct{}](ctx, Request{Repository: r, Operation: OpPush, Commit: commit})
	return err
}

// timeLimit bounds one operation, including the first clone.
const timeLimit = 5 * time.Minute

func call[Answer any](ctx context.Context, r Request) (answer Answer, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeLimit, fmt.Errorf("git did not finish within %s", timeLimit))
	defer cancel()
	request, err := json.Marshal(r)
	if err != nil {
		return answer, err
	}
	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, r.Program)
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(request), &complaint, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it starts git for a local repository
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.Output()
	if text := strings.TrimSpace(complaint.String()); err != nil && text != "" {
		err = errors.New(secret.MaskURLs(text))
	} else if err == nil {
		err = json.Unmarshal(out, &answer)
	}
	if err != nil {
		return answer, fmt.Errorf("%s %s: %w", r.Operation, r.URL, cmp.Or(context.Cause(ctx), err))
	}
	return answer, nil
}
