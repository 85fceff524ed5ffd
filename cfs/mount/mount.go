// Package mount is the cluster file system as programs see it: the FUSE mount.
//
// It owns the translation of system calls into commands and of results into
// errno: one save is one command, temporary names stay on this node until they
// are renamed, what a format refuses never leaves. It owns the virtual files,
// the kernel's caches and the inotify bell. It never stores anything, never
// orders changes and never asks another node: it proposes, and waits until the
// change has been applied here.
//
// No lock is held across a proposal, and nobody waits for the queue that tells
// the kernel of changes, because the kernel itself waits for requests that are
// being answered. For the same reason no system call is made here for which the
// kernel may wait for a program: none below the mount, no notification that takes
// the lock of a directory, nothing that looks into a process.
package mount

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/consensus"
	"etcpve/cfs/format/clusterlog"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/treecache"
	"etcpve/cfs/layout/txdir"
	"etcpve/cfs/mount/bell"
	"etcpve/cfs/mount/device"
	"etcpve/cfs/mount/listing"
	"etcpve/cfs/mount/local"
	"etcpve/cfs/mount/openers"
	"etcpve/cfs/mount/review"
	"etcpve/cfs/mount/transaction"
	"etcpve/cfs/mount/users"
	"etcpve/cfs/mount/virtual"
	"etcpve/cfs/status"
	"etcpve/cfs/tree"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// FSName is the name of the file system in the table of mounts.
const FSName = "pmxcfs"

// validity is for how long the kernel may keep what it was told: everything
// that changes is taken back explicitly.
const validity = time.Hour

// A Proposer puts changes in order and applies them here before it returns. An error that
// is consensus.ErrUncertain means that the change may still happen.
type Proposer interface {
	Propose(ctx context.Context, c *command.Command) (tree.Result, error)
	// Quorate reports whether a change can be ordered now.
	Quorate() bool
}

// Locks says when a cluster-wide lock may be broken.
type Locks interface {
	Expired(path string) (version uint64, expired bool)
}

// Config is what a Mount needs. Check, Protect, ProtectOld, Labels, Veil, History, Audit, Room and Busy may be missing.
type Config struct {
	Dir        string // mount point
	Node       string // this node's name
	Writer     uint32 // this node's number; 0 on a standalone node
	IsFounder  bool   // it has the number that a standalone node keeps when it creates a cluster
	GID        uint32 // group of everything
	Tree       *tree.Tree
	Locks      Locks
	Proposer   Proposer
	Room       func() error                                  // why the disk takes no more
	Busy       func()                                        // is called before work that keeps a processor for long
	Check      func(path string) review.Checker              // for the file at path
	Protect    func(*command.Command) string                 // why a change is refused whatever its format, or ""
	ProtectOld func(path string, old, content []byte) string // the same for content in the place of a file that its writer has just removed
	Labels     func(g layout.Guest, config []byte) []string  // what lists show of a guest
	Veil       Veil                                          // for users
	History    virtual.History
	Keeper     Keeper // may be missing
	Status     *status.Store
	ClusterLog *status.Log
	Audit      func(clusterlog.Entry) // adds an entry of this node to the cluster log
	Cluster    func() virtual.Cluster
	Bell       string // executable that is started as the bell
	Log        *slog.Logger
	Level      *slog.LevelVar // switched by writing .debug
	Now        func() time.Time
	requests   *log.Logger                       // is told of each request of the kernel, by tests
	look       func(device uint64) watchedInodes // instead of watch.Look, by tests

	// For transactions; both may be missing.
	GuardsOn func(stage *tree.Tree, p Proposer) Guards       // Proposer, Protect and Keeper for a stage
	Policy   func(context.Context, transaction.Review) error // why a transaction is refused
}

// Mount is a mounted file system.
type Mount struct {
	fuse.RawFileSystem // answers ENOSYS to what is not implemented

	rules
	device *device.Device
	place  bell.Mount
	start  time.Time
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	done   chan struct{}  // closed when nothing is mounted any more
	gone   sync.Once      // closes done
	served chan struct{}  // closed when the connection has ended
	broken chan error     // has room for the first panic
	saves  sync.RWMutex   // read: a proposal is under way; write: no more are taken
	work   sync.WaitGroup // goroutines of the mount

	quotaTurn sync.Mutex // the saves of this node that are checked against quotas would only outdate each other

	handles  handles
	unread   unreadFiles
	listings *listing.Table[fuse.DirEntry]
	locals   *local.Store
	names    *virtual.Names
	known    knownDirs
	views    *virtual.Root
	stamps   *treecache.Stamps
	queue    queue
	savers   openers.Recent
	claims   claims
	watchers watchers
	aside    aside
	makers   makers
	daters   makers // the programs that have set the dates of entries
	authors  authors
	local    *ownProposals
	users    *users.Users
	events   *virtual.Events

	transactions *transaction.Store
	claimedTasks virtual.Claimed
	status       virtual.Checked
}

// New mounts the file system and serves it until Close or until it is
// unmounted from outside.
func New(cfg Config) (*Mount, error) {
	stamps, err := treecache.NewStamps()
	if err != nil {
		return nil, fmt.Errorf("mount %s: %w", cfg.Dir, err)
	}
	cfg.Tree.Observe(stamper{stamps})
	m := &Mount{
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		rules:         rules{cfg: cfg, rejected: virtual.NewRejected()},
		events:        virtual.NewEvents(),
		stamps:        stamps,
		start:         cfg.Now(),
		done:          make(chan struct{}),
		served:        make(chan struct{}),
		broken:        make(chan error, 1),
		local:         newOwnProposals(),
		names:         virtual.NewNames(virtualIDs),
		locals:        local.New(localIDs),
		listings:      listing.New[fuse.DirEntry](),
	}
	m.users = users.New(m.shared)
	m.events.Start(cfg.Tree.Index())
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.handles.init()
	m.queue.init(m)
	m.claims.init()
	m.watchers.init(cfg.look)
	m.views = m.newViews()
	m.views.Hide(txdir.Dir, virtual.File{}) // txfs answers for these three
	m.views.Hide(txdir.Methods, virtual.File{})
	m.views.Hide(txdir.Committing, virtual.File{})
	m.send, m.invalidate = m.orderWithinQuota, func(inode uint64) { m.device.Invalidate(m.number(inode)) }
	m.transactions = m.newTransactions()

	if err := m.attach(); err != nil {
		m.cancel()
		return nil, fmt.Errorf("mount %s: %w", cfg.Dir, err)
	}
	m.spawn("server", m.serve)
	m.spawn("queue", m.queue.run)
	m.spawn("removals", m.removals)
	m.spawn("watchers", m.findWatchers)
	m.spawn("watch", m.watch)
	m.spawn("transactions", func() { m.transactions.Run(m.ctx) })
	return m, nil
}

// attach mounts the file system. It opens the device itself: a process that
// inherited the descriptor, as the bell would, could keep the connection alive
// after the daemon's death, and everybody who uses the mount would hang.
func (m *Mount) attach() error {
	var err error
	if m.cfg.Dir, err = filepath.EvalSymlinks(m.cfg.Dir); err != nil { // as the table of mounts has it
		return err
	}
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("/dev/fuse: %w", err)
	}
	opt := m.options()
	data := fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0,default_permissions,allow_other,max_read=%d", fd, unix.S_IFDIR, opt.MaxWrite)
	if err := unix.Mount(FSName, m.cfg.Dir, "fuse."+FSName, unix.MS_NOSUID|unix.MS_NODEV, data); err != nil {
		unix.Close(fd)
		return err
	}
	m.device, err = device.New(fd, m.withTransactions(), opt)
	if err != nil {
		unix.Unmount(m.cfg.Dir, unix.MNT_DETACH)
		return err
	}
	m.place, err = bell.Find(m.cfg.Dir)
	return err
}

// maxWrite is the most that one request carries: a read buffer of that size is
// held for each request in progress.
const maxWrite = 128 << 10

func (m *Mount) options() *fuse.MountOptions {
	opt := &fuse.MountOptions{
		MaxWrite:           maxWrite,
		DisableXAttrs:      true,
		DisableReadDirPlus: true,
		DisableSplice:      true, // what is read is in memory: a pipe would be filled and emptied in vain
		ExtraCapabilities:  fuse.CAP_ATOMIC_O_TRUNC,
		MaxBackground:      64,
		Logger:             log.New(io.Discard, "", 0),
		PanicHandler: func(v any) fuse.Status {
			m.panicked("request", v)
			return fuse.EIO
		},
	}
	if m.cfg.requests != nil {
		opt.Debug, opt.Logger = true, m.cfg.requests
	}
	return opt
}

// String names the file system to the server.
func (m *Mount) String() string { return FSName }

// command returns a new command in the name of the caller.
func (m *Mount) command(caller *fuse.InHeader, op command.Op, path string) *command.Command {
	writer, login := m.authors.sign(m.cfg.Node, caller, m.users.Name(caller.Uid))
	return &command.Command{
		ID:     command.NewID(),
		Node:   writer,
		Login:  login,
		Writer: m.cfg.Writer,
		UID:    caller.Uid,
		Time:   m.cfg.Now().Unix(),
		Op:     op,
		Path:   path,
	}
}

// order hands a command to the cluster and waits until it is applied here, or until the cluster's
// timeout. A signal to the writer does not end the wait: a proposal cannot be taken back, and a shell
// would not notice the error of close.
func (m *Mount) order(c *command.Command, own changeOrigin) (tree.Result, error) {
	if !m.saves.TryRLock() {
		return tree.Result{}, errClosing
	}
	defer m.saves.RUnlock()
	m.local.Begin(c, own)
	r, err := m.cfg.Proposer.Propose(m.ctx, c)
	if err != nil {
		m.local.Abandon(c)
		m.queue.forgetPath(c.Path)
		m.queue.forgetPath(c.To)
		if errors.Is(err, consensus.ErrUncertain) || errors.Is(err, consensus.ErrStopped) || errors.Is(err, context.Canceled) {
			return r, errUncertain
		}
		if errors.Is(err, consensus.ErrNoQuorum) {
			return r, errNoQuorum
		}
		return r, err
	}
	if r.Err != nil {
		m.local.Abandon(c) // no change will come of it
	}
	return r, r.Err
}
