package treecache

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestARecentKeepsOnlyWhatIsUsed(t *testing.T) {
	for name, endGeneration := range map[string]func(*Recent[string, int]){
		"by time": func(*Recent[string, int]) { time.Sleep(generationTime + time.Second) },
		"by size": func(r *Recent[string, int]) { r.Put("large", 0, generationSize+1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var r Recent[string, int]
			r.Put("used", 1, 10)
			r.Put("unused", 2, 10)
			for range 2 {
				endGeneration(&r)
				if got, _ := r.Get("used"); got != 1 {
					t.Errorf("%s: got %d for a key in use, want 1", name, got)
				}
			}
			if _, ok := r.Get("unused"); ok {
				t.Errorf("%s: an unused key has lasted for two generations", name)
			}
		})
	}
}
