package move

import (
	"context"
	"slices"
	"time"
)

// Limits of the copy of tracked connections, during which the guest stands still.
const (
	connectionsEach = 2000 // in one request, which has to fit a frame of the tunnel
	connectionsWait = 5 * time.Second
)

// SendConnections gives the other node's firewall the connections of a guest that stands still.
// A failure is a warning: a guest that has lost connections is better than one that cannot leave.
func (m *Move) SendConnections(ctx context.Context) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, connectionsWait)
	defer cancel()
	entries, err := dumpConnections(m.VMID)
	for some := range slices.Chunk(entries, connectionsEach) {
		if failure := m.Ask(ctx, Request{Ask: askConnections, Connections: some}); failure != nil {
			err = failure
		}
	}
	if err != nil {
		m.Log.Warnf("conntrack state not migrated, active connections may be dropped: %s", err)
		return
	}
	m.Log.Printf("migrated %d conntrack state entries in %s", len(entries), time.Since(began).Round(time.Millisecond))
}
