package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"etcpve/agents/guest/replica"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage"
	"etcpve/cfs/format/view"
)

// A run is one connection. The source sends requests, and the target answers each.
const (
	askPrepare  = "prepare"  // first: which volumes the guest has
	askHashes   = "hashes"   // the answer is followed by the hashes of a volume's blocks
	askReceipts = "receipts" // the answer is followed by a list of what a resumed journal has
	askBlocks   = "blocks"   // a stream of changed blocks follows
	askStream   = "stream"   // a storage's own stream of a snapshot follows
	askCommit   = "commit"   // last: all that was sent is the new copy
	askPurge    = "purge"    // alone: delete the copy
)

// protocol is the version of these messages.
const protocol = 1

type request struct {
	Protocol int
	Ask      string
	Job      string  `json:",omitempty"`
	VMID     uint32  `json:",omitempty"`
	Offers   []offer `json:",omitempty"`
	Resume   bool    `json:",omitempty"` // the source can continue the journals of an interrupted run
	Key      string  `json:",omitempty"`

	Base, Snapshot string `json:",omitempty"` // of a stream

	Copy *replica.Copy `json:",omitempty"` // to commit
	Keep int           `json:",omitempty"` // how many older states stay

	Repaired bool `json:",omitempty"` // the previous copy differed where the guest had written nothing

	// Mirror has the keys of the volumes whose writes follow the commit, as package mirror sends them.
	Mirror []string `json:",omitempty"`
}

// An offer is a volume that the source wants copied.
type offer struct {
	Key     string // of the configuration
	Volume  string
	Storage string // of the copy
	File    string // the name of the copy, if that is free
	Format  string
	Size    int64 // bytes

	Streamed  bool                 `json:",omitempty"`
	Snapshots []storage.SnapshotID `json:",omitempty"` // of a streamed volume
}

// A placement is where the target keeps a volume.
type placement struct {
	Volume string
	Base   string `json:",omitempty"` // the state that it is known to have
	Empty  bool   `json:",omitempty"` // it holds only zeros

	Resumed bool `json:",omitempty"` // its journal has changes from an interrupted run
}

type answer struct {
	Working    bool                 `json:",omitempty"` // another answer will follow
	Mirroring  bool                 `json:",omitempty"` // the target awaits the guest's writes
	Error      string               `json:",omitempty"`
	Notes      []string             `json:",omitempty"` // for the log
	Placements map[string]placement `json:",omitempty"` // by key
}

const (
	pulse   = 3 * time.Second  // between the answers of a target that is still working
	silence = 20 * time.Second // after which the other node counts as gone
)

// addressPath is the file in which a node says where it listens for runs.
func addressPath(node string) string { return replica.Dir + "/" + node + ".address" }

// A link is the source's end of a run.
type link struct {
	conn *tunnel.Conn
	node string
	say  Say
}

// listenWait is how long a target may take to listen after its first job was saved.
const listenWait = 10 * time.Second

// dial connects to the replication agent of a node. The connection ends with ctx.
func (n Node) dial(ctx context.Context, target string, say Say) (*link, error) {
	members, err := tunnel.ReadMembers(n.Tree)
	if err == nil {
		err = members.Online(target)
	}
	if err != nil {
		return nil, err
	}
	for late := time.Now().Add(listenWait); ; {
		address, err := view.Dir(n.Tree).Text(addressPath(target))
		if err == nil && address == "" {
			err = errors.New("its replication agent is not running, or it has an older release")
		}
		var conn *tunnel.Conn
		if err == nil {
			conn, err = n.tunnel().Dial(ctx, target, strings.TrimSpace(address))
		}
		if err == nil {
			conn.Bind(ctx)
			return &link{conn, target, say}, nil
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

func (l *link) send(q request) error {
	q.Protocol = protocol
	return l.explain(errors.Join(l.conn.SetWriteDeadline(time.Now().Add(silence)), l.conn.Send(q)))
}

// hear waits for the answer to a request.
func (l *link) hear() (answer, error) {
	for {
		var a answer
		if err := errors.Join(l.conn.SetReadDeadline(time.Now().Add(silence)), l.conn.Receive(&a)); err != nil {
			return a, l.explain(err)
		}
		for _, note := range a.Notes {
			l.say("node '%s': %s", l.node, note)
		}
		if a.Error != "" {
			return a, fmt.Errorf("node '%s': %s", l.node, a.Error)
		}
		if !a.Working {
			return a, nil
		}
	}
}

func (l *link) ask(q request) (answer, error) {
	if err := l.send(q); err != nil {
		return answer{}, err
	}
	return l.hear()
}

func (l *link) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("node '%s' has not responded for %s", l.node, silence)
	}
	return fmt.Errorf("the connection to node '%s' was lost: %w", l.node, err)
}

// upload sends a request with the stream that write produces, at most limit bytes a second. It ends
// early if the target refuses or falls silent.
func (l *link) upload(ctx context.Context, q request, limit int64, write func(context.Context, io.Writer) error) (sent int64, err error) {
	if err := errors.Join(l.send(q), l.conn.SetWriteDeadline(time.Time{})); err != nil {
		return 0, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	heard := make(chan error, 1)
	go func() {
		_, err := l.hear()
		if err != nil {
			stop(err)
			l.conn.NetConn().Close()
		}
		heard <- err
	}()
	to := l.conn.Stream(ctx, limit)
	if err = write(ctx, deadlineWriter{to, l}); err == nil {
		err = to.Close()
	}
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		l.conn.NetConn().Close()
		<-heard
		return to.Sent(), err
	}
	return to.Sent(), <-heard
}

// A deadlineWriter gives up on a target that takes no data.
type deadlineWriter struct {
	to   io.Writer
	link *link
}

func (w deadlineWriter) Write(p []byte) (int, error) {
	if err := w.link.conn.SetWriteDeadline(time.Now().Add(silence)); err != nil {
		return 0, w.link.explain(err)
	}
	n, err := w.to.Write(p)
	return n, w.link.explain(err)
}

// A deadlineReader gives up on a target that sends no data.
type deadlineReader struct {
	from io.Reader
	link *link
}

func (r deadlineReader) Read(p []byte) (int, error) {
	if err := r.link.conn.SetReadDeadline(time.Now().Add(silence)); err != nil {
		return 0, r.link.explain(err)
	}
	n, err := r.from.Read(p)
	if err == io.EOF {
		return n, err
	}
	return n, r.link.explain(err)
}

// whileWorking runs do, and tells the source meanwhile that the target is still there.
func whileWorking(c *tunnel.Conn, do func() error) error {
	done := make(chan struct{})
	var pulsing sync.WaitGroup
	pulsing.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(pulse):
				_ = c.Send(answer{Working: true}) // the final answer meets the same error
			}
		}
	})
	defer pulsing.Wait()
	defer close(done)
	return do()
}
