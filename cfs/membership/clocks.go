package membership

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// clocks knows by how much the clocks of other nodes differ from that of this one: each
// answer to a probe tells the time.
type clocks struct {
	now   func() time.Time
	mu    sync.Mutex // guards ahead
	ahead map[string]time.Duration
}

// AckPayload implements memberlist.PingDelegate.
func (c *clocks) AckPayload() []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(c.now().UnixNano()))
}

// NotifyPingComplete implements memberlist.PingDelegate.
func (c *clocks) NotifyPingComplete(other *memberlist.Node, rtt time.Duration, payload []byte) {
	if len(payload) != 8 {
		return // one that does not tell it
	}
	there := time.Unix(0, int64(binary.BigEndian.Uint64(payload)))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead[other.Name] = there.Sub(c.now().Add(-rtt / 2))
}

// ClockOffsets returns by how much the clocks of the nodes that answer are ahead of this one's,
// as far as it is known yet.
func (g *Gossip) ClockOffsets() map[string]time.Duration {
	g.clocks.mu.Lock()
	ahead := maps.Clone(g.clocks.ahead)
	g.clocks.mu.Unlock()
	members := g.Members()
	maps.DeleteFunc(ahead, func(node string, _ time.Duration) bool { return !slices.Contains(members, node) })
	return ahead
}
