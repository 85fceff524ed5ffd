package methods

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/network/hostnet"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/layout/statefile"
)

// The task that applies the network is, as in Proxmox VE, that which reloads a service.
const (
	Task       = "srvreload"
	networking = "networking"
)

// Reload returns the task that reloads services, with the network among them.
func Reload(o Options, others task.Handler) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		if r.ID != networking {
			return others(ctx, r, log)
		}
		return domain{o}.reload(ctx, log)
	}
}

// reloadWait is how long a reload waits for earlier ones.
const reloadWait = 10 * time.Minute

// reload saves what the API shows in the tree, and waits until it is confirmed or rolled back.
// Staged changes stay until they are confirmed, so that they can be corrected after a rollback.
func (d domain) reload(ctx context.Context, log *task.Log) error {
	release, err := d.lockNetwork(ctx, "reload", reloadWait)
	if err != nil {
		return err
	}
	defer release()
	if err := d.awaitAnswer(ctx); err != nil {
		return err
	}
	var saved string
	err = d.withStaged(ctx, func() (err error) {
		saved, err = d.saveInTree(ctx)
		return err
	})
	if err != nil || saved == "" {
		return err
	}
	err = d.Host.ApplyNow(ctx, saved, log.Printf)
	if err != nil && !errors.Is(err, hostnet.ErrIncomplete) {
		return err
	}
	return errors.Join(err, d.withStaged(ctx, func() error {
		if staged, err := os.ReadFile(d.staged()); err != nil || string(staged) != saved { // more was staged meanwhile
			return nil
		}
		return d.unstage()
	}))
}

// answerTime is how long the answer to a request gets to reach its client before the network changes.
const answerTime = time.Second

// apply starts the task. A client whose connection breaks before it has the answer would repeat its
// request, so the task waits for a lock that is held until shortly after the answer.
func (d domain) apply(ctx context.Context, c *method.Call) (any, error) {
	if c.Line == nil {
		release, err := d.lockNetwork(ctx, "answer", reloadWait)
		if err != nil {
			return nil, err
		}
		defer time.AfterFunc(answerTime, release)
	}
	return task.Asking{Tree: d.Host.Tree, Node: d.Host.Name, LogDir: d.Logs, Line: c.Line}.Answer(ctx, task.Request{Type: Task, ID: networking, User: c.Caller.String()})
}

func (d domain) awaitAnswer(ctx context.Context) error {
	release, err := d.lockNetwork(ctx, "answer", reloadWait)
	if err == nil {
		release()
	}
	return err
}

// saveInTree saves the text that the API shows, and returns it as it was saved: nothing, if there is
// no configuration at all.
func (d domain) saveInTree(ctx context.Context) (saved string, err error) {
	text, isStaged, err := d.text()
	if err != nil || interfaces.IsEmpty(text) {
		return "", err
	}
	origin := d.current()
	if isStaged {
		origin, err = d.staged(), d.checkBase()
	} else {
		err = d.Host.AllowCommandsAgain(ctx)
	}
	if err != nil {
		return "", err
	}
	if saved, err = d.Host.Save(ctx, origin, text); err != nil || !isStaged {
		return saved, err
	}
	return saved, errors.Join(statefile.Write(d.staged(), []byte(saved), host.SharedMode(d.current())), d.noteBase())
}

// isObsolete reports whether a staged text was saved in the tree, and has been confirmed or replaced
// there since. That happens after a rollback, when the task that would remove the file is over.
func (d domain) isObsolete(staged string) bool {
	base, err := os.ReadFile(d.base())
	if err != nil || string(base) != staged {
		return false
	}
	now, e1 := d.treeText()
	status, e2 := d.Host.Status()
	return errors.Join(e1, e2) == nil && (string(now) != staged || status.State == hostnet.Applied || status.State == hostnet.Drift)
}

// base is a file with the tree's text from which the staged changes were made.
func (d domain) base() string {
	return filepath.Join(filepath.Dir(d.current()), ".interfaces.new.base")
}

func (d domain) treeText() ([]byte, error) {
	content, err := d.Host.Tree.ReadFile(d.Host.Path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return content, err
}

func (d domain) noteBase() error {
	content, err := d.treeText()
	if err != nil {
		return err
	}
	return statefile.Write(d.base(), content, 0o600)
}

// checkBase refuses staged changes that would undo a later edit of the tree's file.
func (d domain) checkBase() error {
	base, err := os.ReadFile(d.base())
	if err != nil { // the staged file was written by hand
		return nil
	}
	now, err := d.treeText()
	if err == nil && len(now) > 0 && string(now) != string(base) {
		return fmt.Errorf("%s was changed after the pending changes were made; revert them and make them again", d.Host.Path())
	}
	return err
}

func (d domain) unstage() error { return errors.Join(os.RemoveAll(d.staged()), os.RemoveAll(d.base())) }
