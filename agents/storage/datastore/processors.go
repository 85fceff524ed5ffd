package datastore

import (
	"runtime"
	"sync"
)

// processors is how many goroutines run at once while no pipeline is open.
var processors = runtime.GOMAXPROCS(0)

// Workers returns how many chunks to have in hand at once: enough for the processors, and so few
// that memory does not grow with a large node.
func Workers() int { return min(processors+1, 6) }

var pipelines struct {
	sync.Mutex
	open int
}

// spareProcessors lets all workers and a reader run at once, until release is called. A worker that
// waits for the disk keeps its place in Go's scheduler for up to 10 ms, so a small node would idle.
func spareProcessors() (release func()) {
	if processors > Workers() {
		return func() {}
	}
	countPipelines(+1)
	return sync.OnceFunc(func() { countPipelines(-1) })
}

// countPipelines sets the processors by whether any is open after a change.
func countPipelines(change int) {
	pipelines.Lock()
	defer pipelines.Unlock()
	pipelines.open += change
	if pipelines.open > 0 {
		runtime.GOMAXPROCS(Workers() + 1)
	} else {
		runtime.GOMAXPROCS(processors)
	}
}
