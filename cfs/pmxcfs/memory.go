package main

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// collectAt makes the garbage collector run early: the content of a full tree is
// 30 MB, and twice that should not be needed to hold it. A small tree may have
// leastGarbage bytes beside it, or it would be collected every few dozen saves.
const (
	collectAt    = 25
	leastGarbage = 3 << 20
)

// Requests are slower while the collector runs, and with leastGarbage it runs every few hundred
// reads. So a small heap may grow to burstHeap bytes while the daemon allocates
// leastGarbage in less than burstWithin.
const (
	burstHeap   = 16 << 20
	burstWithin = time.Second
)

// A full tree of files of the usual size leaves some 44 MB alive, and many saves at
// once as much again in garbage. The limit keeps the process below 75 MB then. It
// would keep the collector busy for ever where more is alive, as with very many
// small files or while a tree is sent, so it holds only as long as it leaves room.
const (
	memoryLimit = 60 << 20
	mostAlive   = 50 << 20
	lookEvery   = 5 * time.Second
)

// boundMemory limits the memory of the process while that is cheap, until ctx
// ends.
func boundMemory(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	collected := nextCollection()
	looked, allocated := time.Time{}, uint64(0)
	for limit, percent, isBurst := int64(-1), 0, false; ; {
		metrics.Read(samples)
		alive := samples[0].Value.Uint64()
		if bytes := samples[1].Value.Uint64() - allocated; bytes > leastGarbage/2 || time.Since(looked) > burstWithin {
			isBurst = float64(bytes)/time.Since(looked).Seconds() > leastGarbage/burstWithin.Seconds()
			looked, allocated = time.Now(), allocated+bytes
		}
		if want := collectPercent(alive, isBurst); want != percent {
			debug.SetGCPercent(want)
			percent = want
		}
		want := int64(memoryLimit)
		if alive > mostAlive {
			want = math.MaxInt64
		}
		if want != limit {
			debug.SetMemoryLimit(want)
			limit = want
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-collected:
			collected = nextCollection()
		}
	}
}

// collectPercent returns the value of GOGC for a heap in which so many bytes are alive.
func collectPercent(alive uint64, isBurst bool) int {
	garbage := uint64(leastGarbage)
	if isBurst && alive < burstHeap {
		garbage = max(garbage, burstHeap-alive)
	}
	return max(collectAt, int(100*garbage/max(alive, leastGarbage)))
}

// nextCollection returns a channel that is closed after the next garbage collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*int), func(done chan struct{}) { close(done) }, done)
	return done
}
