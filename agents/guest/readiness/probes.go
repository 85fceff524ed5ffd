package readiness

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	probeWait = 5 * time.Second  // for a storage's answer
	silentFor = 30 * time.Second // how long a storage that has not answered is left alone
	foundFor  = 10 * time.Minute // how long a volume that took a command to find counts as there
)

// probes runs the looks at storages. A system call on a file system whose server is gone cannot be
// interrupted, so while a probe is overdue, no other one of its storage is begun.
type probes struct {
	mu      sync.Mutex
	overdue map[string]int       // probes that have not returned in time, by storage or directory
	silent  map[string]time.Time // when that last happened
	found   map[string]time.Time
}

// run calls probe, and returns its result or that the place does not answer.
func (p *probes) run(ctx context.Context, place string, probe func(context.Context) error) error {
	silent := fmt.Errorf("'%s' is not responding", place)
	if p.isSilent(place) {
		return silent
	}
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	result := make(chan error)
	go func() {
		select {
		case result <- probe(ctx):
		case <-ctx.Done(): // the caller has counted it as overdue
			p.addOverdue(place, -1)
		}
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		p.addOverdue(place, 1)
		return silent
	}
}

func (p *probes) addOverdue(place string, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overdue == nil {
		p.overdue, p.silent = map[string]int{}, map[string]time.Time{}
	}
	if p.overdue[place] += n; n > 0 {
		p.silent[place] = time.Now()
	}
}

func (p *probes) isSilent(place string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.overdue[place] > 0 || time.Since(p.silent[place]) < silentFor
}

func (p *probes) foundLately(volume string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.found[volume]) < foundFor
}

func (p *probes) noteFound(volume string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.found == nil {
		p.found = map[string]time.Time{}
	}
	p.found[volume] = time.Now()
}
