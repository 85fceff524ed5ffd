package reconcile

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"

	"github.com/fsnotify/fsnotify"
)

// pollInterval is how often the watched directories are compared with what the
// kernel watches. A directory that appears, or a mount that is put over it or
// restarted, raises no event that a watch on its path would see.
const pollInterval = time.Second

// A wakeUp names a key to run; "" stands for all of them, where events may have been lost.
type wakeUp struct {
	key          string
	keepsBackoff bool
}

// A watcher turns changes in the watched directories into keys.
type watcher struct {
	keys    chan wakeUp
	root    pvefs.Tree
	watches []Watch
	inputs  *inputs
	notify  *fsnotify.Watcher
	log     *slog.Logger
	done    chan struct{}

	mu   sync.Mutex          // guards what follows
	dirs map[string]int      // those to watch, each with the number of those before it
	seen map[string]identity // by directory: what the kernel watches there
}

// An identity tells a directory from another one at the same path.
type identity struct{ dev, ino uint64 }

func newWatcher(root pvefs.Tree, watches []Watch, in *inputs, log *slog.Logger) (*watcher, error) {
	notify, err := fsnotify.NewBufferedWatcher(4096)
	if err != nil {
		return nil, err
	}
	w := &watcher{
		keys:    make(chan wakeUp),
		root:    pvefs.At(filepath.Clean(root.Dir())),
		inputs:  in,
		dirs:    map[string]int{},
		watches: watches,
		notify:  notify,
		seen:    map[string]identity{},
		log:     log,
		done:    make(chan struct{}),
	}
	for _, watch := range watches {
		w.watchDirs([]string{watch.Dir}, 0)
	}
	return w, nil
}

// follow calls read with a view, and from then on sends key when a file changes that it has read.
// It calls read again if such a file may have changed before its directory was watched.
func (w *watcher) follow(key string, v *view.View, read func(*view.View)) {
	for late := true; late; {
		w.mu.Lock()
		watched := len(w.dirs)
		w.mu.Unlock()
		recording, reads := v.Recording()
		w.inputs.begin(key, reads)
		read(recording)
		paths, dirs := watchedPaths(key, reads, w.watches)
		w.inputs.end(key, paths)
		late = w.watchDirs(dirs, watched)
	}
}

// watchDirs watches directories, and reports whether one of them is not among the first n that are watched.
func (w *watcher) watchDirs(dirs []string, n int) (late bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, dir := range dirs {
		dir = filepath.Clean(dir)
		if _, known := w.dirs[dir]; !known {
			w.dirs[dir] = len(w.dirs)
			w.refreshDir(dir, nil)
		}
		late = late || w.dirs[dir] >= n
	}
	return late
}

// run sends keys until ctx ends.
func (w *watcher) run(ctx context.Context) {
	defer close(w.done)
	defer w.notify.Close()
	poll := time.NewTimer(wait.UntilNext(pollInterval))
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case event := <-w.notify.Events:
			w.dispatch(ctx, event)
		case err := <-w.notify.Errors:
			w.log.Warn("file system events were lost, rescanning everything", "err", err)
			w.send(ctx, wakeUp{})
		case <-poll.C:
			if w.refresh() {
				w.send(ctx, wakeUp{})
			}
			poll.Reset(wait.UntilNext(pollInterval))
		}
	}
}

// wait returns when run has.
func (w *watcher) wait() { <-w.done }

// dispatch sends the keys an event concerns: its path is that of a watched
// directory or of an entry in one.
func (w *watcher) dispatch(ctx context.Context, event fsnotify.Event) {
	path, err := filepath.Rel(w.root.Dir(), event.Name)
	if err != nil || layout.IsTemporary(filepath.Base(path)) {
		return
	}
	keepsBackoff := slices.ContainsFunc(w.watches, func(watch Watch) bool { return watch.KeepsBackoff && filepath.Clean(watch.Dir) == filepath.Dir(path) })
	for _, key := range sortedKeys(append(keysNamedBy(w.watches, path), w.inputs.affected(path)...)) {
		w.send(ctx, wakeUp{key, keepsBackoff})
	}
}

func (w *watcher) send(ctx context.Context, up wakeUp) {
	select {
	case w.keys <- up:
	case <-ctx.Done():
	}
}

// refresh makes the kernel watch what now lies at the watched paths. It
// reports whether that is something else than before. A directory made anew
// may have the number of the old one, whose watch the kernel has dropped.
func (w *watcher) refresh() (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	live := w.notify.WatchList()
	for dir := range w.dirs {
		changed = w.refreshDir(dir, live) || changed
	}
	return changed
}

// refreshDir is refresh for one directory. live are the paths that the kernel watches.
func (w *watcher) refreshDir(dir string, live []string) (changed bool) {
	path := w.root.Path(dir)
	now, there := identify(path)
	before, watched := w.seen[dir]
	if there == watched && now == before && (!there || slices.Contains(live, path)) {
		return false
	}
	if watched {
		// The kernel drops the watch of a directory that has gone, so an error means nothing here.
		_ = w.notify.Remove(path)
		delete(w.seen, dir)
	}
	if !there {
		return watched
	}
	if err := w.notify.Add(path); err != nil {
		w.log.Warn("cannot watch the directory", "path", path, "err", err)
		return watched
	}
	w.seen[dir] = now
	return true
}

func identify(path string) (identity, bool) {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return identity{}, false
	}
	stat := info.Sys().(*syscall.Stat_t)
	return identity{stat.Dev, stat.Ino}, true
}

// Notify calls changed with the key of each entry that changes in the watched directories, and with ""
// if events may have been lost, until ctx ends. It is for an agent that has a loop of its own.
func Notify(ctx context.Context, tree pvefs.Tree, watches []Watch, log *slog.Logger, changed func(key string)) error {
	w, err := newWatcher(tree, watches, newInputs(), log)
	if err != nil {
		return err
	}
	go w.run(ctx)
	for {
		select {
		case up := <-w.keys:
			changed(up.key)
		case <-w.done:
			return nil
		}
	}
}
