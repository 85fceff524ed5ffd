package datastore

import (
	"runtime"
	"testing"
)

func TestSpareProcessorsGoWithTheLastPipeline(t *testing.T) {
	defer func(p int) { processors = p }(processors)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	processors = 2
	first, second := spareProcessors(), spareProcessors()
	first()
	first()
	if got := runtime.GOMAXPROCS(0); got != 4 || Workers() != 3 {
		t.Errorf("with one pipeline left: %d processors, %d workers", got, Workers())
	}
	second()
	if got := runtime.GOMAXPROCS(0); got != 2 {
		t.Errorf("without a pipeline: %d processors", got)
	}
}
