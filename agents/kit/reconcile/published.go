package reconcile

import (
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcpve/cfs/format/report"
	"etcpve/cfs/layout"
)

// published writes the reports of one loop, and remembers those that outlast a run.
type published struct {
	Publisher
	log *slog.Logger

	// rescans counts the looks at all keys. The file system may have lost its documents before each.
	rescans atomic.Uint64

	mu     sync.Mutex            // guards what follows
	others map[string]others     // by key
	last   map[string]lastReport // by key
}

// A lastReport is what the last run of a key has published.
type lastReport struct {
	path string
	text string
}

// others are the Report.Others of one key as they were written, by path.
type others struct {
	reports map[string]Report // empty for one that could not be written
	rescans uint64
}

// publish writes the report of a run, and those of its Others that have changed.
func (p *published) publish(key string, r Report, err error) {
	p.write(r, err)
	last := lastReport{path: r.Path}
	if r.Path != "" && r.Content != nil {
		last.text = p.document(r, err, time.Now())
	}
	p.mu.Lock()
	if p.last[key] = last; last.text == "" {
		delete(p.last, key)
	}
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

// A runStatus adds to the status of a key when its run cannot report in the usual way.
type runStatus struct {
	*published
	key      string
	lostView error // the panic that has kept the run from reading the files or the machine

	ending  sync.Mutex // guards what follows, and is held while a running key's status is written
	isEnded bool
	facts   []Line
}

// end makes sure that amendWhileRunning writes nothing from now on.
func (s *runStatus) end() {
	s.ending.Lock()
	defer s.ending.Unlock()
	s.isEnded = true
}

// fail adds an error to the last status, with the present time as every failure has.
func (s *runStatus) fail(err error, subject func() Report) {
	base := s.base(subject)
	before := ParseDocument(base.text).Time.Format(timeForm)
	base.text = strings.Replace(base.text, "time: "+before, "time: "+time.Now().UTC().Format(timeForm), 1)
	s.writeAmended(base, Line{Key: "error", Value: err.Error()})
}

// amendWhileRunning publishes the last status with a notice. Its facts stay for the rest of the run.
func (s *runStatus) amendWhileRunning(n notice, subject func() Report) {
	base := s.base(subject)
	s.ending.Lock()
	defer s.ending.Unlock()
	if s.isEnded {
		return
	}
	if n.facts != nil {
		s.facts = n.facts
	}
	for _, fact := range s.facts {
		base.text = strings.Replace(base.text, "\n"+fact.Key+": "+ParseDocument(base.text).Value(fact.Key)+"\n", "\n", 1)
	}
	s.writeAmended(base, append(slices.Clone(s.facts), Line{Key: "pending", Value: "agent: " + n.reason})...)
}

// base returns the last status of the key. If it has none yet, that is a document without a digest,
// since nothing is known about any version of the file.
func (s *runStatus) base(subject func() Report) lastReport {
	s.mu.Lock()
	last, known := s.last[s.key]
	s.mu.Unlock()
	if known {
		return last
	}
	r := subject()
	if r.Path == "" || r.Content == nil {
		return lastReport{}
	}
	text := s.document(Report{Path: r.Path, PerNode: r.PerNode}, nil, time.Now())
	return lastReport{r.Path, strings.Replace(text, "digest: "+layout.Digest("")+"\n", "", 1)}
}

func (s *runStatus) writeAmended(base lastReport, lines ...Line) {
	if base.path == "" || !s.hasStatusDir() {
		return
	}
	var more []report.Line
	for _, line := range lines {
		line.Value = line.Value[:min(len(line.Value), maxLine/8)] // the document may be nearly full
		more = append(more, report.Line(line))
	}
	if err := s.writeDocument(base.path, report.Amend([]byte(base.text), more...)); err != nil {
		s.log.Warn("status not published", "path", base.path, "err", err)
	}
}
