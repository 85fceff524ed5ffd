// Package transfer sends volumes to the storages of another node.
//
// It owns the session between a sender and the task that receives for it. It never touches
// the configuration of a guest, and replaces a volume only by a stream that continues one
// of its snapshots.
package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage"
	"etcpve/cfs/format/datacenter"
)

// A Session is a connection with the storages of another node, for one request at a time.
type Session struct {
	from storage.Catalog
	node string
	conn *tunnel.Conn
}

// Open begins a session, which ends with ctx at the latest. Purpose is the key of
// datacenter.cfg that names the network; without one, that for migrations counts.
func Open(ctx context.Context, from storage.Catalog, node, purpose string) (*Session, error) {
	members, err := tunnel.ReadMembers(from.Tree)
	if err != nil {
		return nil, err
	}
	if err := members.Online(node); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(from.Tree, datacenter.File))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	cluster := datacenter.Parse(string(text))
	f, err := task.Asking{Tree: from.Tree, Node: node}.Begin(ctx, task.Request{Type: Task, Params: map[string]string{
		keySource: from.Node, keyNetwork: cmp.Or(cluster.Values(purpose)["network"], cluster.Values("migration")["network"]),
	}}, keyAddress)
	if err != nil {
		return nil, fmt.Errorf("node '%s': %w", node, err)
	}
	conn, err := tunnel.Node{Tree: from.Tree, Name: from.Node}.Dial(ctx, node, f.Request.Params[keyAddress])
	if err != nil {
		return nil, err
	}
	conn.Bind(ctx)
	return &Session{from, node, conn}, nil
}

// Close ends the session and the task of the other node.
func (s *Session) Close() error { return s.conn.Close() }

func (s *Session) ask(q request) (answer, error) {
	if err := s.conn.Send(q); err != nil {
		return answer{}, fmt.Errorf("node '%s': %w", s.node, err)
	}
	return s.hear()
}

func (s *Session) hear() (a answer, err error) {
	if err := s.conn.Receive(&a); err != nil {
		a.Error = err.Error()
	}
	if a.Error != "" {
		return a, fmt.Errorf("node '%s': %s", s.node, a.Error)
	}
	return a, nil
}

// Send makes or continues the volume target over there, in the best format that both
// storages know. Limit is in bytes a second, 0 for none. A failure ends the session.
func (s *Session) Send(ctx context.Context, volume, target string, stream storage.Stream, limit int64) error {
	formats, err := s.from.Streams(volume, stream)
	if err != nil {
		return err
	}
	chosen, err := s.ask(request{Ask: askImport, Volume: target, Stream: stream, Formats: formats})
	if err != nil {
		return err
	}
	stream.Format = chosen.Format
	verdict := make(chan error, 1)
	go func() { // the other node may refuse midway
		_, err := s.hear()
		verdict <- err
	}()
	to := s.conn.Stream(ctx, limit)
	if err := s.from.Export(ctx, volume, stream, to); err != nil {
		_ = to.Abandon() // the connection may be what failed
		return errors.Join(<-verdict, err)
	}
	err = to.Close()
	return cmp.Or(<-verdict, err)
}
