// Package keeper makes sure that deleting something neither grants a right nor drops a filter nor
// takes a node's identity.
//
// It owns the writes to priv/.kept. They are made on the node that saves, before the save itself
// is proposed, so no node ever sees the save without them, and each is harmless if the save then
// fails. The package never changes what is saved, but takes revoked secrets out again afterwards.
package keeper

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// Config is what a Keeper needs.
type Config struct {
	Tree     *tree.Tree
	Writer   uint32                             // this node, as entries of the tree name it
	Propose  func(*command.Command) error       // commits a change in this node's name
	Past     func(path string) iter.Seq[string] // the versions of a file, newest first
	IsMember func(node string) bool
	// IsUpgraded reports whether all online members know the defaults of this release.
	IsUpgraded func() bool
	Repairing  bool                 // in local mode, where keys may be removed for good
	Report     func(message string) // adds a warning to the cluster log
	Log        *slog.Logger
	Now        func() time.Time
}

// A Keeper accompanies the saves of one node.
type Keeper struct {
	Config
	isStaged bool // it accompanies a transaction

	mu      sync.Mutex // one change at a time; guards what follows
	orphans []byte     // the records to begin with, in a tree that has none
}

// New returns the keeper of a tree that is loaded.
func New(c Config) *Keeper {
	k := &Keeper{Config: c}
	k.orphans = k.findOrphans()
	return k
}

// On returns a keeper like k for the stage of a transaction.
func (k *Keeper) On(stage *tree.Tree, propose func(*command.Command) error) *Keeper {
	c := k.Config
	c.Tree, c.Propose = stage, propose
	return &Keeper{Config: c, isStaged: true, orphans: k.orphans}
}

// A save is what a command does to one file.
type save struct {
	path          string
	before, after string
	removes       bool
	appends       bool // the writer added to the end, so this is no old version that is put back
}

// A preparation writes what has to be in the tree before a save, and returns what to do after it.
type preparation func(save) (finish func() error, err error)

func (k *Keeper) preparationOf(path string) preparation {
	if kept.DefinesObjects(path) {
		return k.prepareAccessFile
	}
	if _, ok := firewall.ScopeOf(path); ok {
		return k.prepareFirewall
	}
	if kept.IsRevocable(path) {
		return k.prepareRevocable
	}
	if !k.Repairing && k.isIdentity(path) {
		return k.prepareIdentity
	}
	return nil
}

// Commit calls commit for a command, with all that has to be kept. The command is bound to the
// version that was looked at, and commit is called again if another node was quicker.
func (k *Keeper) Commit(c *command.Command, commit func() (tree.Result, error)) (tree.Result, error) {
	k.recordDefaultsBefore(c)
	relying := k.relyingOnDefaults(c)
	r, err := k.commitKept(c, commit)
	if err == nil {
		k.dropSettled(relying)
	}
	return r, err
}

func (k *Keeper) commitKept(c *command.Command, commit func() (tree.Result, error)) (tree.Result, error) {
	k.recordLeavingGuest(c)
	concerned := c.Op == command.Write && c.Time != tree.Claimed || c.Op == command.Remove || c.Op == command.Rename
	if !concerned || k.preparationOf(c.Path) == nil && k.preparationOf(c.To) == nil {
		return commit()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	asked := c.Expect
	defer func() { c.Expect = asked }()
	for {
		c.Expect = asked
		saves, err := k.savesOf(c)
		if err != nil {
			return tree.Result{}, err
		}
		r, err := k.commitSaves(saves, commit)
		if asked != 0 || c.Expect == 0 || !errors.Is(err, tree.ErrConflict) {
			return r, err
		}
	}
}

// savesOf returns what a command does to files, and binds it to the version of its Path.
func (k *Keeper) savesOf(c *command.Command) ([]save, error) {
	e, exists := k.Tree.Lookup(c.Path)
	target, taken := k.Tree.Lookup(c.To)
	switch {
	case e.Dir, !exists && c.Op != command.Write, c.Path == c.To:
		return nil, nil
	case exists && c.Expect != 0 && c.Expect != e.Version:
		return nil, tree.ErrConflict
	case c.Exclusive && (c.Op == command.Write && exists || c.Op == command.Rename && taken):
		return nil, tree.ErrExist
	}
	s := save{path: c.Path, before: string(e.Data), after: string(c.Data), removes: c.Op != command.Write}
	s.appends = exists && !c.Replace && c.Expect != 0 && bytes.HasPrefix(c.Data, e.Data)
	if exists {
		c.Expect = e.Version
	}
	if c.Op == command.Rename {
		return []save{s, {path: c.To, before: string(target.Data), after: s.before}}, nil
	}
	return []save{s}, nil
}

func (k *Keeper) commitSaves(saves []save, commit func() (tree.Result, error)) (tree.Result, error) {
	var finishers []func() error
	for _, s := range saves {
		if prepare := k.preparationOf(s.path); prepare != nil {
			finish, err := prepare(s)
			if err != nil {
				return tree.Result{}, err
			}
			finishers = append(finishers, finish)
		}
	}
	r, err := commit()
	if err != nil {
		return r, err
	}
	for _, finish := range finishers {
		if err := finish(); err != nil {
			k.Log.Warn("cleanup after a save failed", "path", saves[0].path, "err", err)
		}
	}
	return r, nil
}

func nothing() error { return nil }

func (k *Keeper) read(path string) string {
	e, _ := k.Tree.Lookup(path)
	return string(e.Data)
}

// errRemove tells edit to remove the file.
var errRemove = errors.New("remove the file")

// edit changes a file, and asks change again if another node has saved it meanwhile.
func (k *Keeper) edit(path string, change func(old string) (string, error)) error {
	for tries := 0; ; tries++ {
		e, exists := k.Tree.Lookup(path)
		content, err := change(string(e.Data))
		c := &command.Command{Op: command.Write, Path: path, Data: []byte(content), Expect: e.Version, Exclusive: !exists}
		switch {
		case errors.Is(err, errRemove) && exists:
			c = &command.Command{Op: command.Remove, Path: path, Expect: e.Version}
		case errors.Is(err, errRemove), err == nil && content == string(e.Data):
			return nil
		case err != nil:
			return err
		case !exists:
			if err := k.makeParents(path); err != nil {
				return err
			}
		}
		err = k.Propose(c)
		if lostRace := errors.Is(err, tree.ErrConflict) || errors.Is(err, tree.ErrExist) || errors.Is(err, tree.ErrNotExist); !lostRace || tries == maxTries {
			return err
		}
	}
}

// maxTries ends the wait for a name that another program has claimed and not yet written.
const maxTries = 100

// put writes a file, or removes it if content is "".
func (k *Keeper) put(path, content string) error {
	return k.edit(path, func(string) (string, error) { return orRemove(content) })
}

func orRemove(content string) (string, error) {
	if content == "" {
		return "", errRemove
	}
	return content, nil
}

func (k *Keeper) makeParents(path string) error {
	dir, _ := layout.Split(path)
	return k.makeDirectory(dir)
}

func (k *Keeper) makeDirectory(dir string) error {
	if _, exists := k.Tree.Lookup(dir); exists || dir == "" {
		return nil
	}
	if err := k.makeParents(dir); err != nil {
		return err
	}
	if err := k.Propose(&command.Command{Op: command.Mkdir, Path: dir}); !errors.Is(err, tree.ErrExist) {
		return err
	}
	return nil
}

// takeoverDelay is how much longer the other nodes wait than the node on which a file was removed.
const takeoverDelay = 20 * time.Second

// Run deals with files that were removed and not written again, until ctx ends. It looks whenever
// wake tells that something changed in priv/.kept, and each second while a file there is not due.
func (k *Keeper) Run(ctx context.Context, wake <-chan struct{}) {
	for {
		var again <-chan time.Time
		if k.Sweep() {
			again = time.After(time.Second)
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-again:
		}
	}
}

// Sweep records the inherited defaults and deals with the removed files that are due. It reports
// whether there is more to do later.
func (k *Keeper) Sweep() (waiting bool) {
	waiting = k.sweepDefaults()
	dir, ok := k.Tree.Lookup(kept.Dir)
	if !ok {
		return waiting
	}
	for _, e := range k.Tree.List(dir.Inode) {
		delay, act := k.dueOf(e.Name)
		if act == nil {
			continue
		}
		if e.Writer != k.Writer {
			delay += takeoverDelay
		}
		if k.age(e) < delay {
			waiting = true
			continue
		}
		k.mu.Lock()
		if now, _ := k.Tree.Get(e.Inode); now.Version == e.Version {
			if err := act(string(e.Data)); err != nil {
				k.Log.Debug("cleanup after a removed file is postponed", "name", e.Name, "err", err)
				waiting = true
			}
		}
		k.mu.Unlock()
	}
	return waiting
}

func (k *Keeper) age(e tree.Entry) time.Duration { return k.Now().Sub(time.Unix(e.Mtime, 0)).Abs() }

// dueOf returns what to do with the content of a file in priv/.kept, and at what age.
func (k *Keeper) dueOf(name string) (time.Duration, func(content string) error) {
	if path, ok := kept.Vanished.Origin(name); ok {
		scope, _ := firewall.ScopeOf(path)
		if _, exists := k.Tree.Lookup(path); exists || scope != firewall.Guest {
			return 0, nil
		}
		return kept.Grace, func(string) error { return k.put(kept.Vanished.Path(path), "") }
	}
	switch path, ok := kept.Removed.Origin(name); {
	case !ok:
		return 0, nil
	case kept.DefinesObjects(path):
		return kept.Grace, func(content string) error { return k.confirmRemoval(path, content) }
	default:
		return k.restoreDelay(path), func(content string) error { return k.restoreIdentity(path, content) }
	}
}
