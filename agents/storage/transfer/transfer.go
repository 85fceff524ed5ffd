// Package transfer copies a volume to a storage on another node. The protocol is an offer of
// formats, the chosen format, the stream and a result. It never overwrites a volume.
package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"etcpve/agents/kit/sparse"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage"
	"etcpve/cfs/format/datacenter"
)

// An offer is the first message of the sender.
type offer struct {
	Target  string   // volume ID
	Formats []string // in which the stream can come, the best first
	Sparse  bool     // always set: a receiver of release 2027.1.8 decodes runs of zeros only then
}

// An answer is the reply to an offer, and to a stream.
type answer struct {
	Error, Format string
	Sparse        bool // always set: a sender of release 2027.1.8 encodes runs of zeros only then
}

// Send makes the volume target on a node, in the best format that both storages know.
func Send(ctx context.Context, from storage.Catalog, volume, node, target string) error {
	formats, err := from.Streams(volume, storage.Stream{})
	if err != nil {
		return err
	}
	conn, err := connect(ctx, from, node)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Bind(ctx)
	if err := conn.Send(offer{Target: target, Formats: formats, Sparse: true}); err != nil {
		return err
	}
	chosen, err := hear(conn, node)
	if err != nil {
		return err
	}
	verdict := make(chan error, 1)
	go func() { // the other node may refuse midway
		_, err := hear(conn, node)
		verdict <- err
	}()
	to := conn.Stream(ctx, 0)
	export := func(to io.Writer) error { return from.Export(ctx, volume, storage.Stream{Format: chosen.Format}, to) }
	if err := sparse.Send(to, true, export); err != nil {
		_ = to.Abandon() // the connection may be what failed
		return errors.Join(<-verdict, err)
	}
	err = to.Close()
	return cmp.Or(<-verdict, err)
}

// connect has a node listen on the network for migrations.
func connect(ctx context.Context, from storage.Catalog, node string) (*tunnel.Conn, error) {
	members, err := tunnel.ReadMembers(from.Tree)
	if err != nil {
		return nil, err
	}
	if err := members.Online(node); err != nil {
		return nil, err
	}
	text, err := from.Tree.ReadFile(datacenter.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := task.Asking{Tree: from.Tree, Node: node}.Begin(ctx, task.Request{Type: Task, Params: map[string]string{
		keySource: from.Node, keyNetwork: datacenter.Parse(string(text)).Values("migration")["network"],
	}}, keyAddress)
	if err != nil {
		return nil, fmt.Errorf("node '%s': %w", node, err)
	}
	return tunnel.Node{Tree: from.Tree, Name: from.Node}.DialIn(ctx, node, f.Request.Params[keyNetwork], f.Request.Params[keyAddress])
}

func hear(conn *tunnel.Conn, node string) (a answer, err error) {
	if err := conn.Receive(&a); err != nil {
		a.Error = err.Error()
	}
	if a.Error != "" {
		return a, fmt.Errorf("node '%s': %s", node, a.Error)
	}
	return a, nil
}
