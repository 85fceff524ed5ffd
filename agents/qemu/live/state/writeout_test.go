package state

import (
	"bytes"
	"errors"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A cachedVolume is a device whose write cache takes a second to flush.
type cachedVolume struct {
	mu                            sync.Mutex
	written, durable, mostWaiting int64
	failure                       error // of the first flush only, as with the kernel
}

func (v *cachedVolume) Write(p []byte) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.written += int64(len(p))
	v.mostWaiting = max(v.mostWaiting, v.written-v.durable)
	return len(p), nil
}

func (v *cachedVolume) syncWindow(offset int64) (err error) {
	time.Sleep(time.Second)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.durable = offset + window
	err, v.failure = v.failure, nil
	return err
}

func TestLittleOfAStateWaitsInTheWriteCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, state := &cachedVolume{}, make([]byte, 5*window+1)
		if err := writeOut(v, bytes.NewReader(state)); err != nil || v.written != int64(len(state)) {
			t.Fatalf("wrote %d of %d bytes: %v", v.written, len(state), err)
		}
		if v.mostWaiting > 2*window {
			t.Errorf("%d bytes were not yet durable, want at most %d", v.mostWaiting, 2*window)
		}
	})
}

func TestAFailedSyncFailsTheState(t *testing.T) {
	for _, size := range []int{window, window + 1, 3 * window} {
		synctest.Test(t, func(t *testing.T) {
			if err := writeOut(&cachedVolume{failure: syscall.EIO}, bytes.NewReader(make([]byte, size))); !errors.Is(err, syscall.EIO) {
				t.Errorf("a state of %d bytes: got %v, want the error of the sync", size, err)
			}
		})
	}
}
