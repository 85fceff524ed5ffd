package move

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/sparse"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
)

// describe is what the other node is told of a volume.
func (m *Move) describe(ctx context.Context, ask string, c Cargo) (Request, error) {
	at, err := m.Catalog.Locate(c.Volume)
	if err != nil {
		return Request{}, err
	}
	bytes, err := m.Catalog.Size(ctx, c.Volume)
	if err != nil {
		return Request{}, err
	}
	q := Request{Ask: ask, Storage: c.storage, File: at.Volume.File, Format: at.Volume.Format, Bytes: bytes}
	for volume := range Volumes(m.Config) {
		if volume != c.Volume && strings.HasPrefix(volume, c.storage+":") {
			q.Others = append(q.Others, volume)
		}
	}
	q.Stamp = m.cloudInitStamp(c.Volume)
	if ask == askBlank {
		return q, nil
	}
	if c.Snapshots {
		q.Snapshots = len(m.Config.Snapshots)
	}
	q.Streams, err = m.Catalog.Streams(c.Volume, storage.Stream{Snapshots: c.Snapshots})
	switch {
	case err != nil || len(q.Streams) > 0:
		return q, err
	case c.Snapshots && at.Volume.Base != "":
		return q, fmt.Errorf("it is a linked clone of '%s', and its copy would lack its snapshots; delete them first", at.Volume.Base)
	case c.Snapshots:
		return q, errors.New("its storage cannot export it with snapshots in a format that the target can import")
	}
	return q, errors.New("its storage cannot export it in a format that the target can import")
}

// cloudInitStamp identifies the file of a cloud-init volume. It is "" for all other volumes.
func (j transfer) cloudInitStamp(volume string) string {
	path, err := j.Catalog.Path(volume)
	if err != nil || !(guest.Volume{Volume: volume}).IsCloudInit() {
		return ""
	}
	return string(replica.StampOf(path))
}

// copy sends a snapshot of a volume or, for the state "", a volume that nobody writes to. If the
// other node has an earlier snapshot, only the changes travel.
func (m *Move) copy(ctx context.Context, c Cargo, state string) error {
	q, err := m.describe(ctx, askVolume, c)
	if err != nil {
		return err
	}
	q.State, q.Base, q.Onto = state, m.bases[c.Volume], m.moved[c.Volume]
	q.Sparse = true
	if err := m.Catalog.ActivateVolumes(ctx, "", c.Volume); err != nil {
		return err
	}
	conn, err := m.remote.open(ctx, q)
	if err != nil {
		return err
	}
	defer conn.Close()
	chosen, err := hear(conn)
	if err != nil {
		return err
	}
	m.Log.Printf("copying '%s' to storage '%s' on node '%s' (%s)", c.Volume, c.storage, m.Target, chosen.Stream)
	began := time.Now()
	sent, made, err := m.pour(ctx, conn, c, q.stream(chosen.Stream), q.Bytes)
	if err != nil {
		return err
	}
	m.Log.Printf("%d bytes sent in %s: '%s'", sent, time.Since(began).Round(time.Millisecond), made)
	m.moved[c.Volume], m.bases[c.Volume] = made, state
	return nil
}

// pour sends the content of a volume of so many bytes. The other node may refuse it midway: then
// no more is sent.
func (m *Move) pour(ctx context.Context, conn *tunnel.Conn, c Cargo, stream storage.Stream, bytes int64) (int64, string, error) {
	sending, stop := context.WithCancel(ctx)
	defer stop()
	type result struct {
		answer
		err error
	}
	heard := make(chan result, 1)
	go func() {
		a, err := hear(conn)
		stop()
		heard <- result{a, err}
	}()
	to := conn.Stream(sending, m.Limit)
	err := sparse.Send(to, true, func(to io.Writer) error {
		return m.Catalog.Export(sending, c.Volume, stream, m.Log.Meter("").Writer(to, bytes))
	})
	if err == nil {
		err = to.Close()
	} else {
		_ = to.Abandon() // the connection may be what failed
	}
	if err != nil && sending.Err() == nil {
		// What failed is here, and the other node need not be waited for.
		conn.Close()
		<-heard
		return 0, "", err
	}
	r := <-heard
	if r.err != nil {
		return 0, "", fmt.Errorf("node '%s': %w", m.Target, r.err)
	}
	return to.Sent(), r.Volume, err
}
