// Command pvegit carries out one operation on a git repository for the agent gitops: a request of
// package gitcall on standard input, the answer on standard output. It never changes the tree.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/storage/filesystem"
	"golang.org/x/sys/unix"

	"etcpve/agents/gitops/gitcall"
)

func main() {
	// It must not outlive an agent that was killed, even while a server hangs.
	go func(parent int) {
		for range time.Tick(time.Second) {
			if os.Getppid() != parent {
				os.Exit(1)
			}
		}
	}(os.Getppid())
	var r gitcall.Request
	var answer any
	err := json.NewDecoder(os.Stdin).Decode(&r)
	if err == nil {
		answer, err = run(r)
	}
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(answer)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// A clone is the local copy of a repository. It is only a cache.
type clone struct {
	gitcall.Repository
	objects *filesystem.Storage
}

// errDamaged marks a failure that a new clone may cure.
var errDamaged = errors.New("this node's clone of the git repository is damaged and will be fetched again")

// maxPacks bounds the pack files of a clone, of which each fetch adds one.
const maxPacks = 200

func run(r gitcall.Request) (answer any, err error) {
	if !filepath.IsAbs(r.Cache) {
		return nil, errors.New("the request does not name a directory for the local clone")
	}
	if err := os.MkdirAll(r.Cache, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(r.Cache)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return nil, err
	}
	dir := filepath.Join(r.Cache, "clone.git")
	if packs, _ := filepath.Glob(filepath.Join(dir, "objects/pack/*pack*")); r.Operation == gitcall.OpFetch && len(packs) > 2*maxPacks { // each has an index
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	c := clone{r.Repository, filesystem.NewStorageWithOptions(osfs.New(dir), cache.NewObjectLRUDefault(), filesystem.Options{KeepDescriptors: true, LargeObjectThreshold: 8 << 20})}
	defer c.objects.Close()
	if err := c.objects.Init(); err != nil {
		return nil, err
	}
	if answer, err = c.do(r); errors.Is(err, errDamaged) {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return answer, err
}

func (c clone) do(r gitcall.Request) (any, error) {
	switch r.Operation {
	case gitcall.OpFetch:
		return c.fetch(r.Since)
	case gitcall.OpRead:
		return c.read(r.Commit)
	case gitcall.OpCommit:
		return c.commit(r.Commit, r.Edits)
	case gitcall.OpPush:
		return struct{}{}, c.push(r.Commit)
	}
	return nil, fmt.Errorf("unknown operation %q", r.Operation)
}

func damaged(err error) error { return fmt.Errorf("%w: %w", errDamaged, err) }

// secret returns the content of a file with credentials, and nothing if there is none.
func (c clone) secret(name string) ([]byte, error) {
	content, err := os.ReadFile(filepath.Join(c.Secrets, name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return content, err
}
