package cluster

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
	"etcpve/cfs/membership"
)

// minGossipKeyLen is the least number of bytes in layout.GossipKey.
const minGossipKeyLen = 32

// gossipKey returns the key that encrypts gossip. It depends on the cluster secret, so that groups do not
// hear each other, and on layout.GossipKey, which can be replaced while the group runs.
func (c *Cluster) gossipKey(secret []byte) []byte {
	e, _ := c.config.Tree.Lookup(layout.GossipKey)
	if len(e.Data) == 0 {
		return secret
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write(e.Data)
	return mac.Sum(nil)
}

// followGossipKey applies the changes of layout.GossipKey until ctx ends.
func (c *Cluster) followGossipKey(ctx context.Context, gossip *membership.Gossip, secret []byte) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.rekeyed:
		}
		if err := gossip.ReplaceKey(ctx, c.gossipKey(secret)); err != nil && ctx.Err() == nil {
			c.log.Error("cannot replace the key of the gossip", "path", layout.GossipKey, "err", err)
		}
	}
}

// A GossipKeyReview checks one save of layout.GossipKey.
type GossipKeyReview struct{ size int }

// Write takes the next part of the file.
func (r *GossipKeyReview) Write(part []byte) []text.Error {
	r.size += len(part)
	return nil
}

// End refuses a key that is too short.
func (r *GossipKeyReview) End() (refused, warnings []text.Error) {
	if r.size < minGossipKeyLen {
		return []text.Error{{File: layout.GossipKey, Message: fmt.Sprintf("has %d bytes, but needs at least %d random bytes", r.size, minGossipKeyLen)}}, nil
	}
	return nil, nil
}
