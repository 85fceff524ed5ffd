package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/cfs/layout/pvefs"
)

func TestWorkOnAStorageMayTakeLong(t *testing.T) {
	for _, shared := range []string{"0", "1"} {
		synctest.Test(t, func(t *testing.T) {
			c, s := Catalog{Tree: pvefs.At(t.TempDir()), Locks: t.TempDir()}, &Config{ID: "san", Values: map[string]string{"shared": shared}}
			other := func() error { return c.locked(t.Context(), s, func(context.Context) error { return nil }) }
			err := c.locked(t.Context(), s, func(ctx context.Context) error {
				time.Sleep(time.Hour)
				before, err := other(), WithoutLock(ctx, other)
				if after := other(); before == nil || after == nil {
					t.Errorf("shared %s: another had the lock too: %v, %v", shared, before, after)
				}
				if want := fmt.Sprint("held by process ", os.Getpid()); !strings.Contains(fmt.Sprint(before), want) {
					t.Errorf("shared %s: got %v, want %q in it", shared, before, want)
				}
				return errors.Join(err, Last(ctx, other), other(), ctx.Err())
			})
			if err = errors.Join(err, other()); err != nil {
				t.Errorf("shared %s: %v", shared, err)
			}
		})
	}
}
