package rbd_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
	"etcpve/plugins/storage/rbd"
)

// A slowCeph takes an hour to create an image, and has a watcher on each image until a given time.
type slowCeph struct {
	flags        string // of its pool
	watchedUntil time.Time
}

func (s slowCeph) Run(ctx context.Context, c host.Command) ([]byte, error) {
	switch {
	case slices.Contains(c.Argv, "create"):
		return nil, wait.Sleep(ctx, time.Hour)
	case slices.Contains(c.Argv, "detail"):
		return fmt.Appendf(nil, `[{"pool_name":"other","flags_names":"full"},{"pool_name":"tank","flags_names":%q}]`, s.flags), nil
	case slices.Contains(c.Argv, "rm") && time.Now().Before(s.watchedUntil):
		return nil, errors.New("rbd: error: image still has watchers")
	}
	return []byte("[]"), nil
}

func TestOnlyAFullPoolEndsASlowCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for flags, want := range map[string]string{"hashpspool,nearfull": "<nil>", "hashpspool,full": "pool 'tank' is full"} {
			_, err := rbd.New(slowCeph{flags: flags}, pvefs.At(t.TempDir())).Alloc(t.Context(), config(), storage.Request{VMID: 100, Bytes: 1})
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: got %v, want %s", flags, err, want)
			}
		}
	})
}

func TestFreeOutwaitsOnlyADeadWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for watch, isFreed := range map[time.Duration]bool{30 * time.Second: true, time.Hour: false} {
			p := rbd.New(slowCeph{watchedUntil: time.Now().Add(watch)}, pvefs.At(t.TempDir()))
			if err := p.Free(t.Context(), config(), storage.Volume{File: "vm-100-disk-0"}); (err == nil) != isFreed {
				t.Errorf("watched for %s: got %v, want it freed: %t", watch, err, isFreed)
			}
		}
	})
}
