// Package wait pauses and polls until a context ends, and computes delays that double.
package wait

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v7"
)

// Sleep returns after d, or with the error of ctx when that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Pause is Sleep for a caller that looks at ctx itself.
func Pause(ctx context.Context, d time.Duration) { _ = Sleep(ctx, d) } // the error is that of ctx

// UntilNext returns the time until the clock shows the next multiple of interval. Polls that pause for
// this long wake the process together, and waking it costs more than most of them do.
func UntilNext(interval time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(interval).Add(interval).Sub(now)
}

// A Backoff is a series of delays that double up to a limit. It is for one goroutine.
type Backoff struct{ series backoff.ExponentialBackOff }

// Doubling returns the series that begins with first.
func Doubling(first, limit time.Duration) *Backoff {
	return &Backoff{backoff.ExponentialBackOff{InitialInterval: min(first, limit), Multiplier: 2, MaxInterval: limit}}
}

// Next returns the next delay.
func (b *Backoff) Next() time.Duration { return b.series.NextBackOff() }

// NextAfterRun returns the delay before the restart of something that has failed. The series begins
// again if it had run for longer than the limit.
func (b *Backoff) NextAfterRun(ran time.Duration) time.Duration {
	if ran > b.series.MaxInterval {
		b.series.Reset()
	}
	return b.Next()
}

// Sleep pauses for the next delay.
func (b *Backoff) Sleep(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// AfterFailures returns the delay of Doubling that follows so many failures in a row, counted from 1.
func AfterFailures(failures int, first, limit time.Duration) time.Duration {
	b := Doubling(first, limit)
	delay := b.Next()
	for n := 1; n < failures && delay < limit; n++ {
		delay = b.Next()
	}
	return delay
}
