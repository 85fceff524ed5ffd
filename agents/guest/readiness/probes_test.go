package readiness

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHangingStorageIsWaitedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p probes
		answer, calls := make(chan struct{}), 0
		look := func(place string) (time.Duration, error) {
			began := time.Now()
			err := p.run(t.Context(), place, func(context.Context) error {
				if place == "nfs" {
					calls++
					<-answer
				}
				return nil
			})
			synctest.Wait()
			return time.Since(began), err
		}
		if took, err := look("nfs"); took != probeWait || err == nil {
			t.Errorf("the first look: %v after %s", err, took)
		}
		time.Sleep(time.Hour)
		if took, err := look("nfs"); took != 0 || err == nil || calls != 1 {
			t.Errorf("the second look: %v after %s and %d calls", err, took, calls)
		}
		if _, err := look("local"); err != nil {
			t.Errorf("another storage: %v", err)
		}
		close(answer)
		synctest.Wait()
		if _, err := look("nfs"); err != nil {
			t.Errorf("when it answers again: %v", err)
		}
	})
}
