package reconcile

import (
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
)

// published writes the reports of one loop, and remembers those that outlast a run.
type published struct {
	Publisher
	log *slog.Logger

	// rescans counts the looks at all keys. The file system may have lost its documents before each.
	rescans atomic.Uint64

	mu     sync.Mutex        // guards others
	others map[string]others // by key
}

// others are the Report.Others of one key as they were written, by path.
type others struct {
	reports map[string]Report // empty for one that could not be written
	rescans uint64
}

// publish writes the report of a run, and those of its Others that have changed.
func (p *published) publish(key string, r Report, err error) {
	p.write(r, err)
	p.mu.Lock()
	before := p.others[key]
	p.mu.Unlock()
	now := others{map[string]Report{}, p.rescans.Load()}
	for _, other := range r.Others {
		isWritten := before.rescans == now.rescans && reflect.DeepEqual(before.reports[other.Path], other)
		if now.reports[other.Path] = other; !isWritten && !p.write(other, nil) {
			now.reports[other.Path] = Report{}
		}
	}
	for path := range before.reports {
		if _, listed := now.reports[path]; !listed && (err != nil || !p.write(Report{Path: path}, nil)) {
			now.reports[path] = Report{}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.others[key] = now; len(now.reports) == 0 {
		delete(p.others, key)
	}
}

func (p *published) write(r Report, err error) (ok bool) {
	if e := p.Publish(r, err); e != nil {
		p.log.Warn("status not published", "path", r.Path, "err", e)
		return false
	}
	return true
}
