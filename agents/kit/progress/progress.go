// Package progress writes and parses the progress lines of a long copy in a task log, and limits how
// often they appear.
package progress

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/sparse"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/render"
)

// Lines of one copy come after so much time at least, and at most: a log of hours is
// read by people too.
const (
	often  = time.Second
	seldom = 10 * time.Second
	part   = 30 // in between, after this part of the time that has passed
)

// A Meter measures one copy. One that is nil says nothing.
type Meter struct {
	say   func(format string, args ...any)
	what  string
	began time.Time

	mu   sync.Mutex // of what follows
	said time.Time
	full bool // that all is there was said
	done int64
}

// New measures from now on. What is copied may be left out where a line before says it.
func New(say func(format string, args ...any), what string) *Meter {
	now := time.Now()
	return &Meter{say: say, what: what, began: now, said: now}
}

// Reach notes that so many bytes are there, and says so if it is time to. More may have
// to be copied than before, and fewer be there, while a guest writes.
func (m *Meter) Reach(done, total int64) {
	if m == nil || total <= 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reach(min(done, total), total)
}

func (m *Meter) reach(done, total int64) {
	now := time.Now()
	passed := now.Sub(m.began)
	if full := done == total; full && m.full || !full && now.Sub(m.said) < max(often, min(seldom, passed/part)) {
		return
	}
	m.said, m.full = now, done == total
	r := Report{What: m.what, Done: done, Total: total, Took: passed}
	m.say("%s", r)
}

// Add notes that so many bytes more are there.
func (m *Meter) Add(n, total int64) {
	if m == nil || total <= 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done += n
	m.reach(min(m.done, total), total)
}

// Writer measures what is written, of so many bytes.
func (m *Meter) Writer(to io.Writer, total int64) io.Writer { return &writer{to, m, total} }

type writer struct {
	io.Writer
	meter *Meter
	total int64
}

func (w *writer) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.meter.Add(int64(n), w.total)
	return n, err
}

// WriteZeros counts a hole as copied, in steps that keep the progress moving where zeros have to be sent.
func (w *writer) WriteZeros(n int64) error {
	for n > 0 {
		step := min(n, 16<<20)
		if err := sparse.WriteZeros(w.Writer, step); err != nil {
			return err
		}
		w.meter.Add(step, w.total)
		n -= step
	}
	return nil
}

// A Report is what a line says.
type Report struct {
	What        string
	Done, Total int64 // bytes
	Took        time.Duration
}

// String is the line, as users of Proxmox VE know it.
func (r Report) String() string {
	what := r.What
	if what != "" {
		what += ": "
	}
	return fmt.Sprintf("%stransferred %s of %s (%s) in %s", what, render.Bytes(float64(r.Done), 1), render.Bytes(float64(r.Total), 1),
		render.Percentage(float64(r.Done)/float64(r.Total)), render.Duration(r.Took.Seconds()))
}

var line = lazyregexp.New(`^(?:(.+): )?transferred [0-9.]+ [KMGTP]?i?B of ([0-9.]+) ([KMGTP]?)i?B \(([0-9.]+)%\) in ((?:[0-9]+[wdhms] ?)+)$`)

// Read reads a line; ok is false for any other one. What it rounds is not exact.
func Read(text string) (r Report, ok bool) {
	found := line.FindStringSubmatch(text)
	if found == nil {
		return r, false
	}
	total, err1 := strconv.ParseFloat(found[2], 64)
	percent, err2 := strconv.ParseFloat(found[4], 64)
	if err1 != nil || err2 != nil {
		return r, false
	}
	for unit := strings.Index("KMGTP", found[3]) + 1; found[3] != "" && unit > 0; unit-- {
		total *= 1024
	}
	r = Report{What: found[1], Done: int64(total * percent / 100), Total: int64(total)}
	units := map[byte]time.Duration{'w': 7 * 24 * time.Hour, 'd': 24 * time.Hour, 'h': time.Hour, 'm': time.Minute, 's': time.Second}
	for word := range strings.FieldsSeq(found[5]) {
		n, err := strconv.Atoi(word[:len(word)-1])
		if err != nil {
			return r, false
		}
		r.Took += time.Duration(n) * units[word[len(word)-1]]
	}
	return r, true
}

// QEMU reads how far qemu-img is from what it prints with -p, of so many bytes.
func (m *Meter) QEMU(total int64) io.Writer { return &percent{meter: m, total: total} }

// percent reads "    (12.34/100%)\r", which may come in pieces.
type percent struct {
	meter *Meter
	total int64
	rest  string
}

func (p *percent) Write(b []byte) (int, error) {
	p.rest += string(b)
	end := strings.LastIndex(p.rest, "/100%)")
	if end < 0 {
		return len(b), nil
	}
	begin := strings.LastIndexByte(p.rest[:end], '(')
	if share, err := strconv.ParseFloat(p.rest[begin+1:end], 64); err == nil {
		p.meter.Reach(int64(share/100*float64(p.total)), p.total)
	}
	p.rest = p.rest[end+1:]
	return len(b), nil
}
