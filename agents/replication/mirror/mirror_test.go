package mirror

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/kit/guests/replica"
)

// A volume keeps only what was flushed. Each flush waits for its result.
type volume struct {
	cached, durable []byte
	flushes         chan error
}

func (v *volume) WriteAt(data []byte, offset int64) (int, error) {
	return copy(v.cached[offset:], data), nil
}

func (v *volume) ZeroAt(offset, length int64) error {
	clear(v.cached[offset:][:length])
	return nil
}

func (v *volume) Flush() error {
	err := <-v.flushes
	if err == nil {
		v.durable = bytes.Clone(v.cached)
	}
	return err
}

func connect(t *testing.T) (*Tap, context.Context, *volume) {
	v := &volume{cached: make([]byte, 1<<20), flushes: make(chan error)}
	tap, ctx := NewTap(t.Context())
	near, far := net.Pipe()
	context.AfterFunc(ctx, func() { near.Close() })
	go func() { _ = tap.Forward(near) }()
	go func() { _ = Receive(far, []Disk{{Volume: v, Size: 1 << 20}}) }()
	t.Cleanup(func() { tap.Abandon(); close(v.flushes) })
	return tap, ctx, v
}

func write(tap *Tap, data []byte, offset int64) chan error {
	done := make(chan error, 1)
	go func() { _, err := tap.Disk(0).WriteAt(data, offset); done <- err }()
	synctest.Wait()
	return done
}

func TestAWriteIsAcknowledgedWhenItIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tap, ctx, v := connect(t)
		time.Sleep(time.Hour) // of idling
		data := bytes.Repeat([]byte("0123456789"), 70_000)
		done := write(tap, data, 512)
		if len(done) > 0 {
			t.Fatal("the write was acknowledged before the flush")
		}
		for ; len(done) == 0; synctest.Wait() {
			v.flushes <- nil
		}
		if err := errors.Join(<-done, ctx.Err()); err != nil || !bytes.Equal(v.durable[512:][:len(data)], data) {
			t.Errorf("the copy lacks the write: %v", err)
		}
	})
}

func TestAfterThePromiseAWriteWaitsForTheVerdict(t *testing.T) {
	for want, decide := range map[error]func(*Tap){nil: (*Tap).Release, ErrUnacknowledged: (*Tap).Abandon} {
		synctest.Test(t, func(t *testing.T) {
			tap, ctx, _ := connect(t)
			if err := tap.Promise(); err != nil {
				t.Fatal(err)
			}
			began, done := time.Now(), write(tap, []byte("x"), 0)
			if <-ctx.Done(); time.Since(began) != Timeout {
				t.Errorf("the mirror has failed after %s, want %s", time.Since(began), Timeout)
			}
			if time.Sleep(time.Hour); len(done) > 0 {
				t.Fatal("a write that the copy lacks was answered")
			}
			if decide(tap); <-done != want {
				t.Errorf("the write has not ended with %v", want)
			}
		})
	}
}

func TestBeforeThePromiseAFailureHoldsNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tap, ctx, v := connect(t)
		done := write(tap, []byte("x"), 0)
		v.flushes <- errors.New("no space left")
		if err := <-done; err != nil || !strings.Contains(context.Cause(ctx).Error(), "no space left") {
			t.Errorf("got %v and the cause %v, want the target's error as the cause", err, context.Cause(ctx))
		}
		if tap.Promise() == nil {
			t.Error("a Tap that has let a write pass gives its promise")
		}
	})
}

func TestSpooledWritesDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tap, _ := NewTap(t.Context())
		defer tap.Abandon()
		spool := &volume{cached: make([]byte, 2)}
		tap.Spool([]replica.Sink{spool})
		first := write(tap, []byte("a"), 0)
		tap.Spool(nil)
		if second := write(tap, []byte("b"), 1); len(first) != 1 || len(second) != 0 || string(spool.cached) != "a\x00" {
			t.Errorf("the spool has %q, want only the write from before the hold", spool.cached)
		}
	})
}
