package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage"
)

// Task is the type of the task that receives.
const Task = "imgreceive"

// Parameters of the task. It notes the address when it listens.
const keySource, keyNetwork, keyAddress = "source", "network", "address"

// dialWait is how long the task waits for its sender.
const dialWait = time.Minute

// What a sender asks for.
const (
	askImport = "import" // answered twice: before the stream, and after it
)

type request struct {
	Ask, Volume string
	Stream      storage.Stream
	Formats     []string // in which the stream can come, the best first
}

type answer struct {
	Error, Format string
}

// Receiver is the handler of Task.
func Receiver(c storage.Catalog) task.Handler {
	return func(ctx context.Context, r task.Request, log *task.Log) error {
		l, err := tunnel.Node{Tree: c.Tree, Name: c.Node}.Listen(r.Params[keySource], r.Params[keyNetwork])
		if err != nil {
			return err
		}
		defer l.Close()
		if err := log.Keep(keyAddress, l.Address); err != nil {
			return err
		}
		ctx, end := context.WithCancelCause(ctx)
		defer end(nil)
		patience := time.AfterFunc(dialWait, func() { end(fmt.Errorf("node '%s' did not connect", r.Params[keySource])) })
		defer patience.Stop()
		l.Serve(ctx, func(ctx context.Context, conn *tunnel.Conn) {
			patience.Stop()
			end(receiver{c, conn, log}.serve(ctx))
		}, func(err error) { log.Printf("connection refused: %s", err) })
		if err := context.Cause(ctx); err != errClosed {
			return err
		}
		return nil
	}
}

// errClosed is the end of a session between two requests.
var errClosed = errors.New("the sender has left")

type receiver struct {
	storages storage.Catalog
	conn     *tunnel.Conn
	log      *task.Log
}

// serve answers requests until one fails.
func (r receiver) serve(ctx context.Context) error {
	for {
		var q request
		if r.conn.Receive(&q) != nil {
			return errClosed
		}
		a, err := r.do(ctx, q)
		if err != nil {
			a.Error = err.Error()
		}
		if err := cmp.Or(err, r.conn.Send(a)); err != nil {
			return err
		}
	}
}

func (r receiver) do(ctx context.Context, q request) (a answer, err error) {
	switch q.Ask {
	case askImport:
		return a, r.take(ctx, q)
	}
	return a, fmt.Errorf("unknown request '%s'", q.Ask)
}

// take imports a stream. A new volume of which not everything came is removed.
func (r receiver) take(ctx context.Context, q request) error {
	known, err := r.storages.Streams(q.Volume, q.Stream)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(q.Formats, func(format string) bool { return slices.Contains(known, format) })
	if i < 0 {
		return fmt.Errorf("volume '%s' cannot be made of a stream of the formats %v", q.Volume, q.Formats)
	}
	q.Stream.Format = q.Formats[i]
	if err := r.conn.Send(answer{Format: q.Stream.Format}); err != nil {
		return err
	}
	from := r.conn.Reader(math.MaxInt64) // the storage is the limit
	if _, err := r.storages.Import(ctx, q.Volume, q.Stream, false, nil, from); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, from); err != nil && q.Stream.Base == "" {
		return errors.Join(err, r.storages.Free(context.WithoutCancel(ctx), q.Volume))
	}
	r.log.Printf("volume '%s' received", q.Volume)
	return nil
}
