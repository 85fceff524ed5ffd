package dump

import (
	"fmt"
	"math"
	"strings"
	"time"

	"etcpve/agents/kit/task"
	"etcpve/cfs/format/render"
)

// sayEvery is how often progress is said, at most.
const sayEvery = 3 * time.Second

// A progress says how far an archive is, in the words that tools know.
type progress struct {
	log   *task.Log
	size  func() int64 // of what was written
	total int64
	done  int64 // of the disks that are complete

	began, said   time.Time
	read, written int64 // when it was said last
}

func newProgress(log *task.Log, total int64, size func() int64) *progress {
	return &progress{log: log, size: size, total: total, began: time.Now(), said: time.Now()}
}

// tell returns what takes the progress of the next disk.
func (p *progress) tell(size int64) func(int64) error {
	return func(done int64) error {
		now := time.Now()
		read := p.done + min(done, size)
		if read == p.read || now.Sub(p.said) < sayEvery && read < p.total {
			return nil
		}
		written, since := p.size(), now.Sub(p.said).Seconds()
		p.log.Printf("%3d%% (%s of %s) in %s, read: %s/s, write: %s/s", read*100/p.total, render.Bytes(float64(read), 1), render.Bytes(float64(p.total), 1), now.Sub(p.began).Round(time.Second),
			render.Bytes(float64(read-p.read)/since, 1), render.Bytes(float64(written-p.written)/since, 1))
		p.said, p.read, p.written = now, read, written
		return nil
	}
}

// transferred is the line from which monitors such as Checkmk take a backup's bandwidth. They
// divide by its seconds, so those are rounded up.
func transferred(bytes int64, took time.Duration) string {
	return fmt.Sprintf("transferred %s in %d seconds (%s/s)", strings.TrimSpace(render.Bytes(float64(bytes), 1)), max(1, int(math.Ceil(took.Seconds()))),
		render.Bytes(float64(bytes)/max(took.Seconds(), 0.001), 1))
}
