// Package protocol defines the messages of a replication run, and the source's end of its connection.
package protocol

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage"
	"etcpve/cfs/format/view"
)

// A run is one connection. The source sends requests, and the target answers each.
const (
	AskPrepare  = "prepare"   // first: which volumes the guest has
	AskHashes   = "hashes"    // the answer is followed by the hashes of a volume's blocks
	AskReceipts = "receipts"  // the answer is followed by a list of what a resumed journal has
	AskBlocks   = "blocks"    // a stream of changed blocks follows
	AskStream   = "stream"    // a storage's own stream of a snapshot follows
	AskSnapshot = "snapshot"  // the changes so far lead to a snapshot of the guest
	AskCommit   = "commit"    // last: all that was sent is the new copy
	AskSetAside = "set-aside" // last, instead of a commit: the next run has to keep these volumes, and fill new ones
	AskPurge    = "purge"     // alone: delete the copy
)

// Version is that of these messages.
const Version = 1

// A Request is a message of the source.
type Request struct {
	Protocol int
	Ask      string
	Job      string  `json:",omitempty"`
	VMID     uint32  `json:",omitempty"`
	Offers   []Offer `json:",omitempty"`
	Resume   bool    `json:",omitempty"` // the source can continue the journals of an interrupted run
	Key      string  `json:",omitempty"`

	Base, Snapshot string `json:",omitempty"` // of a stream, or the snapshot to take

	Migration bool `json:",omitempty"` // the run belongs to a migration, and adds no older state
	Pin       bool `json:",omitempty"` // the copy is about to become live, and its older states are to stay

	Copy *replica.Copy `json:",omitempty"` // to commit
	Keep int           `json:",omitempty"` // how many older states stay

	SetAside []string `json:",omitempty"` // the copy's volumes that differ where the guest has written nothing

	// Mirror has the keys of the volumes whose writes follow the commit, as package mirror sends them.
	Mirror []string `json:",omitempty"`
}

// An Offer is a volume that the source wants copied.
type Offer struct {
	Key     string // of the configuration
	Volume  string
	Storage string // of the copy
	File    string // the name of the copy, if that is free
	Format  string
	Size    int64 // bytes

	// UnexplainedSize is the size of a raw volume on its storage, if the guest's file lists a larger one or none.
	UnexplainedSize *int64 `json:",omitempty"`

	Streamed  bool                 `json:",omitempty"`
	Snapshots []storage.SnapshotID `json:",omitempty"` // of a streamed volume

	GuestSnapshots map[string]int64 `json:",omitempty"` // of any other volume, with their snaptime
}

// A Placement is where the target keeps a volume.
type Placement struct {
	Volume string
	Base   string `json:",omitempty"` // the state that it is known to have
	Empty  bool   `json:",omitempty"` // it holds only zeros

	Resumed bool `json:",omitempty"` // its journal has changes from an interrupted run

	TakesSnapshots bool             `json:",omitempty"` // its storage can take them
	Journaled      bool             `json:",omitempty"` // its changes go to a journal, which a snapshot needs
	Carried        map[string]int64 `json:",omitempty"` // the GuestSnapshots that it has
}

// An Answer is a message of the target.
type Answer struct {
	Working    bool                 `json:",omitempty"` // another answer will follow
	Mirroring  bool                 `json:",omitempty"` // the target awaits the guest's writes
	Error      string               `json:",omitempty"`
	Notes      []string             `json:",omitempty"` // for the log
	Placements map[string]Placement `json:",omitempty"` // by key
}

// pulse is the time between the answers of a target that is still working.
const pulse = 3 * time.Second

// Silence is the time after which the other node counts as gone.
const Silence = 20 * time.Second

// AddressPath is the file in which a node says where it listens for runs.
func AddressPath(node string) string { return replica.Dir + "/" + node + ".address" }

// A Link is the source's end of a run.
type Link struct {
	Conn *tunnel.Conn
	Node string // the target, for messages
	Say  func(format string, args ...any)
}

// Network returns the CIDR in which nodes replicate; "" for the cluster's links.
func Network(tree *view.View) (string, error) {
	cluster, err := tree.Datacenter()
	if err != nil {
		return "", err
	}
	return cmp.Or(cluster.Values("replication")["network"], cluster.Values("migration")["network"]), nil
}

// listenWait is how long a target may take to listen after its first job was saved.
const listenWait = 10 * time.Second

// Dial connects to the replication agent of a node. The connection ends with ctx.
func Dial(ctx context.Context, n tunnel.Node, target string, say func(format string, args ...any)) (*Link, error) {
	members, err := tunnel.ReadMembers(n.Tree)
	if err == nil {
		err = members.Online(target)
	}
	if err != nil {
		return nil, err
	}
	network, err := Network(view.Of(n.Tree))
	if err != nil {
		return nil, err
	}
	for late := time.Now().Add(listenWait); ; {
		address, err := view.Of(n.Tree).Text(AddressPath(target))
		if err == nil && address == "" {
			err = errors.New("its replication agent is not running, or it has an older release")
		}
		var conn *tunnel.Conn
		if err == nil {
			conn, err = n.DialIn(ctx, target, network, strings.TrimSpace(address))
		}
		if err == nil {
			conn.Bind(ctx)
			return &Link{conn, target, say}, nil
		}
		if time.Now().After(late) || ctx.Err() != nil {
			return nil, fmt.Errorf("cannot connect to node '%s': %w", target, err)
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

func (l *Link) send(q Request) error {
	q.Protocol = Version
	return l.explain(errors.Join(l.Conn.SetWriteDeadline(time.Now().Add(Silence)), l.Conn.Send(q)))
}

// hear waits for the answer to a request.
func (l *Link) hear() (Answer, error) {
	for {
		var a Answer
		if err := errors.Join(l.Conn.SetReadDeadline(time.Now().Add(Silence)), l.Conn.Receive(&a)); err != nil {
			return a, l.explain(err)
		}
		for _, note := range a.Notes {
			l.Say("node '%s': %s", l.Node, note)
		}
		if a.Error != "" {
			return a, fmt.Errorf("node '%s': %s", l.Node, a.Error)
		}
		if !a.Working {
			return a, nil
		}
	}
}

// Ask sends a request, and waits for its answer.
func (l *Link) Ask(q Request) (Answer, error) {
	if err := l.send(q); err != nil {
		return Answer{}, err
	}
	return l.hear()
}

func (l *Link) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("node '%s' has not responded for %s", l.Node, Silence)
	}
	return fmt.Errorf("the connection to node '%s' was lost: %w", l.Node, err)
}

// Upload sends a request with the stream that write produces, at most limit bytes a second. It ends
// early if the target refuses or falls silent.
func (l *Link) Upload(ctx context.Context, q Request, limit int64, write func(context.Context, io.Writer) error) (sent int64, err error) {
	if err := errors.Join(l.send(q), l.Conn.SetWriteDeadline(time.Time{})); err != nil {
		return 0, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	heard := make(chan error, 1)
	go func() {
		_, err := l.hear()
		if err != nil {
			stop(err)
			l.Conn.NetConn().Close()
		}
		heard <- err
	}()
	to := l.Conn.Stream(ctx, limit)
	if err = write(ctx, deadlineWriter{to, l}); err == nil {
		err = to.Close()
	}
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		l.Conn.NetConn().Close()
		<-heard
		return to.Sent(), err
	}
	return to.Sent(), <-heard
}

// A deadlineWriter gives up on a target that takes no data.
type deadlineWriter struct {
	to   io.Writer
	link *Link
}

func (w deadlineWriter) Write(p []byte) (int, error) {
	if err := w.link.Conn.SetWriteDeadline(time.Now().Add(Silence)); err != nil {
		return 0, w.link.explain(err)
	}
	n, err := w.to.Write(p)
	return n, w.link.explain(err)
}

// A deadlineReader gives up on a target that sends no data.
type deadlineReader struct {
	from io.Reader
	link *Link
}

func (r deadlineReader) Read(p []byte) (int, error) {
	if err := r.link.Conn.SetReadDeadline(time.Now().Add(Silence)); err != nil {
		return 0, r.link.explain(err)
	}
	n, err := r.from.Read(p)
	if err == io.EOF {
		return n, err
	}
	return n, r.link.explain(err)
}

// WhileWorking runs do, and tells the source meanwhile that the target is still there.
func WhileWorking(c *tunnel.Conn, do func() error) error {
	done := make(chan struct{})
	var pulsing sync.WaitGroup
	pulsing.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(pulse):
				_ = c.Send(Answer{Working: true}) // the final answer meets the same error
			}
		}
	})
	defer pulsing.Wait()
	defer close(done)
	return do()
}

// Drain reads what is on its way, so that the source can read the answer.
func Drain(c *tunnel.Conn) {
	if c.SetReadDeadline(time.Now().Add(Silence)) == nil {
		_, _ = io.Copy(io.Discard, c)
	}
}

// Download sends a request, and lets consume read the stream of at most limit bytes that answers it.
func (l *Link) Download(q Request, limit int64, consume func(io.Reader) error) error {
	if _, err := l.Ask(q); err != nil {
		return err
	}
	if err := consume(deadlineReader{l.Conn.Reader(limit), l}); err != nil {
		if _, refusal := l.hear(); refusal != nil {
			return refusal
		}
		return err
	}
	_, err := l.hear()
	return err
}
