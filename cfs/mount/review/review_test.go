package review

import (
	"runtime"
	"strings"
	"testing"

	"etcpve/cfs/format/text"
)

// counter is a checker that counts what it is given.
type counter struct{ bytes, ends int }

func (c *counter) Write(part []byte) []text.Error { c.bytes += len(part); return nil }

func (c *counter) End() (refused, warnings []text.Error) { c.ends++; return nil, nil }

// TestALargeFileLeavesOthersTheirTurns judges a file on the only processor, and counts how
// often somebody else had it meanwhile.
func TestALargeFileLeavesOthersTheirTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const turns = 100
	busy, others, stop := 0, 0, false
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ; !stop; others++ {
			runtime.Gosched()
		}
	}()
	runtime.Gosched()
	before := others
	j := Reviewer{Check: func(string) Checker { return &counter{} }, Busy: func() { busy++ }}
	if err := j.Save("f", make([]byte, turns*turn), 0); err != nil {
		t.Fatal(err)
	}
	if n := others - before; n < turns/2 || busy != 1 {
		t.Errorf("others had %d turns of %d; busy %d times", n, turns, busy)
	}
	stop = true
	<-ended
}

// TestWhatWasJudgedIsNotJudgedAgain saves what was written in order, and what was not.
func TestWhatWasJudgedIsNotJudgedAgain(t *testing.T) {
	content := []byte(strings.Repeat("text\n", 100))
	for name, c := range map[string]struct {
		write func(l *Lines, j Reviewer)
		bytes int
	}{
		"in order": {func(l *Lines, j Reviewer) {
			l.Write(j, "f", nil, 0, content[:50])
			l.Write(j, "f", nil, 50, content[50:])
		}, 500},
		"other path":     {func(l *Lines, j Reviewer) { l.Write(j, "g", nil, 0, content) }, 1000},
		"cut since":      {func(l *Lines, j Reviewer) { l.Write(j, "f", nil, 0, content); l.Stop() }, 1000},
		"back and forth": {func(l *Lines, j Reviewer) { l.Write(j, "f", nil, 0, content); l.Write(j, "f", nil, 9, content[9:10]) }, 1000},
		"not written":    {func(*Lines, Reviewer) {}, 500},
	} {
		bytes, ends := 0, 0
		var all []*counter
		j := Reviewer{Check: func(string) Checker { all = append(all, &counter{}); return all[len(all)-1] }}
		l := &Lines{}
		c.write(l, j)
		if err := l.Save(j, "f", content, 0); err != nil {
			t.Error(err)
		}
		for _, one := range all {
			bytes, ends = bytes+one.bytes, ends+one.ends
		}
		if bytes != c.bytes || ends != 1 {
			t.Errorf("%s: %d bytes judged, want %d; %d ends", name, bytes, c.bytes, ends)
		}
	}
}
