package transaction

import (
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/layout/txdir"
	"etcpve/cfs/tree"
)

func newTestStore(now *time.Time, warnings *[]string) *Store {
	return NewStore(Config{Node: "n1", Tree: tree.New(), Now: func() time.Time { return *now },
		IsVirtual: func(string) bool { return false },
		Warn:      func(message string) { *warnings = append(*warnings, message) }})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestAbandonedTransactionsExpire(t *testing.T) {
	now, warnings := time.Now(), []string{}
	s := newTestStore(&now, &warnings)
	abandoned, used, method := must(s.Begin("abandoned")), must(s.Begin("used")), must(s.Begin("method"))
	file := must(abandoned.Edit("a", Create))
	if file.Write(0, []byte("content"), false) != nil || method.Set(txdir.Method, []byte("destroy")) != nil {
		t.Fatal("cannot write")
	}
	for _, step := range []struct {
		wait time.Duration
		want []string
	}{{methodLifetime, []string{"abandoned", "used"}}, {Lifetime - methodLifetime, []string{"used"}}} {
		now = now.Add(step.wait)
		s.expire()
		if must(used.Stat("")); !slices.Equal(s.Names(), step.want) {
			t.Errorf("got %v, want %v", s.Names(), step.want)
		}
	}
	if err := file.Write(0, []byte("late"), false); err != syscall.ESTALE || s.bytes.Load() != 0 || len(warnings) != 2 {
		t.Errorf("a late write gives %v, %d bytes are counted, warnings %q; want ESTALE, 0 and two", err, s.bytes.Load(), warnings)
	}
}

func TestTransactionsAndTheirPathsAreLimited(t *testing.T) {
	s := newTestStore(new(time.Now()), nil)
	for i := range MaxOpen {
		must(s.Begin(fmt.Sprint(i)))
	}
	for i := range MaxPaths {
		must(s.Find("0").Edit(fmt.Sprint(i), Create))
	}
	_, another := s.Begin("another")
	if more := s.Find("0").Mkdir("more"); another != syscall.ENOSPC || more != syscall.ENOSPC {
		t.Errorf("got %v and %v, want ENOSPC", another, more)
	}
}

func TestAnOpenTransactionTakesMemoryForItsChangesOnly(t *testing.T) {
	s := newTestStore(new(time.Now()), nil)
	x := s.Tree.Begin()
	for i := range 5000 {
		x.Apply(uint64(i+1), &command.Command{Op: command.Write, Path: fmt.Sprint(i), Data: make([]byte, 2000)})
	}
	x.Publish()
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	for i := range 100 {
		tx := must(s.Begin(fmt.Sprint(i)))
		must(tx.List(""))
		if err := must(tx.Edit("7", 0)).Write(0, []byte("x"), true); err != nil {
			t.Fatal(err)
		}
	}
	if each := (heap() - before) / 100; each > 20<<10 {
		t.Errorf("a transaction with one changed file of 2 KB takes %d bytes", each)
	} else {
		t.Logf("%d bytes each", each)
	}
	runtime.KeepAlive(s)
}
