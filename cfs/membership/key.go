package membership

import (
	"bytes"
	"context"
	"time"
)

// keyOverlap is how much later than this node another may learn of a new key without appearing offline.
const keyOverlap = 3 * time.Second

// ReplaceKey changes Config.Key while the other nodes do the same. It accepts the new key at once, sends
// with it after keyOverlap, and refuses the old one after as long again. Calls must not be concurrent.
func (g *Gossip) ReplaceKey(ctx context.Context, key []byte) error {
	old := g.keys.GetPrimaryKey()
	if bytes.Equal(key, old) {
		return nil
	}
	if err := g.keys.AddKey(key); err != nil {
		return err
	}
	if err := g.awaitKeyOverlap(ctx); err != nil {
		return err
	}
	if err := g.keys.UseKey(key); err != nil {
		return err
	}
	if err := g.awaitKeyOverlap(ctx); err != nil {
		return err
	}
	g.config.Log.Info("replaced the key of the gossip")
	return g.keys.RemoveKey(old)
}

// awaitKeyOverlap does not wait on a node that hears no other, such as one that has missed the change.
func (g *Gossip) awaitKeyOverlap(ctx context.Context) error {
	if g.count() == 1 {
		return nil
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(keyOverlap):
		return nil
	}
}
