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

	"etcpve/agents/kit/sparse"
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
		patience := time.AfterFunc(dialWait, func() { end(fmt.Errorf("node '%s' did not connect in time to send the volume", r.Params[keySource])) })
		defer patience.Stop()
		l.Serve(ctx, func(ctx context.Context, conn *tunnel.Conn) {
			patience.Stop()
			var verdict answer
			err := take(ctx, c, conn, log)
			if err != nil {
				verdict.Error = err.Error()
			}
			end(cmp.Or(err, conn.Send(verdict), errReceived))
		}, func(err error) { log.Printf("connection refused: %s", err) })
		if err := context.Cause(ctx); err != errReceived {
			return err
		}
		return nil
	}
}

// errReceived ends the listener when all is well.
var errReceived = errors.New("the volume was received")

// take imports a stream. A volume of which not everything came is removed.
func take(ctx context.Context, c storage.Catalog, conn *tunnel.Conn, log *task.Log) error {
	var o offer
	if err := conn.Receive(&o); err != nil {
		return err
	}
	known, err := c.Streams(o.Target, storage.Stream{})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(o.Formats, func(format string) bool { return slices.Contains(known, format) })
	if i < 0 {
		return fmt.Errorf("volume '%s' cannot be imported from a stream of the formats %v", o.Target, o.Formats)
	}
	from := sparse.NewDecoder(conn.Reader(math.MaxInt64), math.MaxInt64) // the storage is the limit
	vacant := func(storage.ID) error { return conn.Send(answer{Format: o.Formats[i], Sparse: true}) }
	if _, err := c.Import(ctx, o.Target, storage.Stream{Format: o.Formats[i]}, false, vacant, from); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, from); err != nil {
		return errors.Join(err, c.Free(context.WithoutCancel(ctx), o.Target))
	}
	log.Printf("volume '%s' received", o.Target)
	return nil
}
