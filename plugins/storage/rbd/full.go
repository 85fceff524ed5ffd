package rbd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/agents/storage/space"
)

const (
	fullCheckInterval = 3 * time.Second

	// Ceph keeps the watch of a client that was killed for 30 seconds.
	watcherTimeout = 45 * time.Second
	watcherPoll    = 2 * time.Second
)

// prepareTimeout keeps Prepare from holding up the activation of a pool that takes no writes.
const prepareTimeout = 5 * time.Second

// Prepare creates the empty index of RBD's trash. "rbd rm" moves each image through the trash, and
// cannot create its index on a full pool, so the first deletion in a pool would fail just then.
func (p Plugin) Prepare(ctx context.Context, c *storage.Config) {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	name, _ := pool(c)
	words := []string{"--pool=" + name, "create", "rbd_trash"}
	if namespace := c.Value("namespace"); namespace != "" {
		words = append(words, "--namespace="+namespace)
	}
	_, _ = p.run.Run(ctx, p.command(c, "rados", words...)) // it fails if the index exists
}

// write runs an rbd command that needs space.
func (p Plugin) write(ctx context.Context, c *storage.Config, words ...string) error {
	return p.UnlessFull(ctx, c, func(ctx context.Context) error { return p.rbd(ctx, c, words...) })
}

// UnlessFull ends a write that takes a while if its pool is full. Ceph would let it wait for space,
// and with the storage's lock it would keep others from freeing some.
func (p Plugin) UnlessFull(ctx context.Context, c *storage.Config, write func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var full string
	var checking sync.WaitGroup
	checking.Go(func() {
		for full == "" && wait.Sleep(ctx, fullCheckInterval) == nil {
			full = p.fullPool(ctx, c)
		}
		cancel()
	})
	err := write(ctx)
	cancel()
	checking.Wait()
	if err != nil && full != "" {
		return fullError(full)
	}
	return err
}

func fullError(pool string) error {
	return fmt.Errorf("the Ceph pool '%s' is full; delete volumes, add OSDs or raise its quota", pool)
}

// A poolDetail is an entry of "ceph osd pool ls detail".
type poolDetail struct {
	Name    string `json:"pool_name"`
	Flags   string `json:"flags_names"`
	Quota   int64  `json:"quota_max_bytes"`
	Options struct {
		Compression string `json:"compression_mode"`
	}
}

// PoolUsage returns what Ceph expects the pool to take before an OSD is full or the quota is reached.
// Its figures are some seconds old.
func (p Plugin) PoolUsage(ctx context.Context, c *storage.Config, _ []string) (space.Usage, error) {
	stats, err := p.statistics(ctx, c)
	s := stats.status()
	return space.Usage{Kind: space.Ceph, Size: s.Total, Free: s.Available, Compresses: stats.Compressed > 0, IsOwnUnknown: true}, err
}

// Room leaves the pool's reserve to its guests.
func (p Plugin) Room(ctx context.Context, c *storage.Config) (space.Room, error) {
	u, err := p.PoolUsage(ctx, c, nil)
	if err != nil || u.Size == 0 { // a new pool has no statistics yet
		return space.Room{}, err
	}
	room := u.Room()
	name, _ := pool(c)
	all, err := ask[[]poolDetail](ctx, p, c, "ceph", "osd", "pool", "ls", "detail")
	for _, detail := range all {
		if detail.Name != cmp.Or(c.Value("data-pool"), name) {
			continue
		}
		room.Compresses = cmp.Or(detail.Options.Compression, "none") != "none"
		if detail.Quota > 0 {
			room.Note += fmt.Sprintf("; it has a quota of %d MiB", detail.Quota>>20)
		}
	}
	return room, err
}

// fullPool returns a pool of the storage that is known to be full, or "".
func (p Plugin) fullPool(ctx context.Context, c *storage.Config) string {
	name, _ := pool(c)
	all, _ := ask[[]poolDetail](ctx, p, c, "ceph", "osd", "pool", "ls", "detail") // the caller asks again
	for _, e := range all {
		isOurs := e.Name == name || e.Name == c.Value("data-pool")
		if isOurs && slices.Contains(strings.Split(e.Flags, ","), "full") {
			return e.Name
		}
	}
	return ""
}

// remove deletes an image, and outwaits the watch of a VM that was killed.
func (p Plugin) remove(ctx context.Context, c *storage.Config, file string) error {
	for began := time.Now(); ; {
		err := p.rbd(ctx, c, "rm", image(c, file, ""))
		isWatched := err != nil && strings.Contains(err.Error(), "image still has watchers")
		if !isWatched || time.Since(began) > watcherTimeout || wait.Sleep(ctx, watcherPoll) != nil {
			return err
		}
	}
}
