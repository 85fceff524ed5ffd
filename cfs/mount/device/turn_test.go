package device

import (
	"os"
	"runtime"
	"sync/atomic"
	"testing"
)

// TestAFloodOfRequestsStarvesNobody has a message arrive while the only processor is the reader's.
func TestAFloodOfRequestsStarvesNobody(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var reader turn
	if err := reader.open(); err != nil {
		t.Fatal(err)
	}
	defer reader.close()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	best := 1 << 30 // of several: the kernel may hold up the thread that reads the message
	for range 20 {
		var heard atomic.Bool
		go func() {
			r.Read(make([]byte, 1))
			heard.Store(true)
		}()
		for range 3 {
			runtime.Gosched() // until it waits
		}
		w.Write([]byte{1})
		requests := 0
		for ; !heard.Load(); requests++ {
			reader.share()
		}
		best = min(best, requests)
	}
	if best > 2*turnLength {
		t.Errorf("a message waits for %d requests", best)
	}
}
