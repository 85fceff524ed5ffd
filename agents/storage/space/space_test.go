package space

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/kit/wait"
)

func TestATaskIsStoppedOnlyIfItsOwnDataReachesTheReserve(t *testing.T) {
	const gib, step = 1 << 30, 16 << 20
	for _, c := range []struct {
		name       string
		free, data int64
		metadata   float64
		asks       bool // the writer calls Take
		want       string
	}{
		{"fits", 50 * gib, 47 * gib, 10, false, "<nil>"},
		{"too large", 50 * gib, 60 * gib, 10, false, "exceeds the 49152 MiB"},
		{"too large and faster than a poll", 50 * gib, 60 * gib, 10, true, "exceeds the 49152 MiB"},
		{"an empty disk on a nearly full pool", gib, 0, 99, false, "<nil>"},
		{"metadata", 50 * gib, 40 * gib, 96, false, "metadata of its thin pool is 96% full"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var written atomic.Int64
			err := Guard(t.Context(), func(ctx context.Context) (err error) {
				Watch(ctx, "thin", "disk", 1000*gib, func(context.Context, []string) (Usage, error) {
					own := written.Load()
					return Usage{Size: 100 * gib, Free: c.free - own, Own: own, Metadata: c.metadata}, nil
				})
				for pool := Of(ctx, "thin:disk"); written.Load() < c.data && err == nil; written.Add(step) {
					if c.asks {
						err = pool.Take(step)
					} else {
						err = wait.Sleep(ctx, step*time.Second/time.Duration(pool.Rate(0)))
					}
				}
				return cmp.Or(err, wait.Sleep(ctx, time.Minute))
			})
			if !strings.Contains(fmt.Sprint(err), c.want) || written.Load() >= c.free {
				t.Errorf("%s: got %v after %d MiB, want %s before the pool is full", c.name, err, written.Load()>>20, c.want)
			}
		})
	}
}

func TestDataThatFitsOnceItIsCompressedIsTaken(t *testing.T) {
	const gib, step = 1 << 30, 16 << 20
	for ratio, fits := range map[int64]bool{1: false, 2: true} {
		var stored atomic.Int64
		err := Guard(t.Context(), func(ctx context.Context) (err error) {
			Watch(ctx, "tank", "disk", 1000*gib, func(context.Context, []string) (Usage, error) {
				own := stored.Load()
				return Usage{Size: 100 * gib, Free: 50*gib - own, Own: own, Compresses: true}, nil
			})
			for pool := Of(ctx, "tank"); stored.Load()*ratio < 90*gib && err == nil; stored.Add(step / ratio) {
				err = pool.Take(step)
			}
			return err
		})
		if (err == nil) != fits || stored.Load() >= 50*gib {
			t.Errorf("90 GiB at a ratio of %d into 50 GiB: got %v after %d MiB", ratio, err, stored.Load()>>20)
		}
	}
}

func TestTasksThatEachFitDoNotFillAPoolTogether(t *testing.T) {
	const gib, step = 1 << 30, 16 << 20
	for _, c := range []struct{ asks, isOwnUnknown bool }{{true, false}, {true, true}, {false, false}, {false, true}} {
		synctest.Test(t, func(t *testing.T) {
			var free, stopped atomic.Int64
			free.Store(50 * gib)
			task := func(ctx context.Context) (err error) {
				var own atomic.Int64
				Watch(ctx, "thin", "disk", 40*gib, func(context.Context, []string) (Usage, error) {
					return Usage{Size: 100 * gib, Free: free.Load(), Own: own.Load(), IsOwnUnknown: c.isOwnUnknown}, nil
				})
				for pool := Of(ctx, "thin"); own.Load() < 40*gib && err == nil; own.Add(step) {
					if c.asks {
						err = cmp.Or(pool.Take(step), wait.Sleep(ctx, time.Microsecond))
					} else {
						err = wait.Sleep(ctx, step*time.Second/time.Duration(cmp.Or(pool.Rate(0), 100*gib)))
					}
					free.Add(-step)
				}
				return err
			}
			var all sync.WaitGroup
			for range 3 {
				all.Go(func() {
					if errors.Is(Guard(t.Context(), task), errNoSpace) {
						stopped.Add(1)
					}
				})
			}
			if all.Wait(); free.Load() < gib/2 || free.Load() > 3*gib || stopped.Load() != 3 {
				t.Errorf("%+v: %d MiB are free and %d tasks were stopped, want most of 2048 MiB and 3", c, free.Load()>>20, stopped.Load())
			}
		})
	}
}
