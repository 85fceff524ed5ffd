package datastore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/storage"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/index"
	"etcpve/agents/storage/datastore/manifest"
	"etcpve/agents/storage/prune"
)

const guests = 100

// populate writes the files of daily snapshots, without the sync that ends each real one. A disk has
// 1 GiB, of which two chunks change each day. Chunks are empty: nothing here reads one.
func populate(b *testing.B, dir string, days int) {
	put := func(content []byte, path ...string) {
		name := filepath.Join(dir, filepath.Join(path...))
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o750), os.WriteFile(name, content, 0o640)); err != nil {
			b.Fatal(err)
		}
	}
	var plain *blob.Key
	for guest := range guests {
		disk := index.NewFixed(1 << 30)
		change := func(n int, content ...any) {
			digest := plain.Digest(fmt.Append(nil, n, content))
			disk.Set(n, digest)
			put(nil, ".chunks", digest.String()[:4], digest.String())
		}
		for n := range disk.Len() {
			change(n)
		}
		for day := range days {
			change(2*day, guest)
			change(2*day+1, guest)
			s := datastore.Snapshot{Type: "vm", ID: fmt.Sprint(100 + guest), Time: time.Date(2026, 1, 1+day, 3, 0, 0, 0, time.UTC)}
			sum, err := disk.Seal(s.Time)
			stored, e := io.ReadAll(disk.Stored())
			if err := errors.Join(err, e); err != nil {
				b.Fatal(err)
			}
			m := manifest.Manifest{Type: s.Type, ID: s.ID, Time: s.Time.Unix(), Files: []manifest.File{{Name: "drive-scsi0.img.fidx", Crypt: manifest.None, Size: disk.Size(), Sum: sum.String()}}}
			text, err := m.Encode(nil)
			if err != nil {
				b.Fatal(err)
			}
			put(stored, s.String(), m.Files[0].Name)
			put(plain.Encode(text), s.String(), manifest.Name)
		}
	}
}

// pruneEachGuest removes all but the last backups of one guest after the other, as a job does.
func pruneEachGuest(ctx context.Context, c storage.Catalog, keep int) (err error) {
	for guest := range uint32(guests) {
		decided, e := prune.Decide(ctx, c, "backups", storage.Retention{"keep-last": keep}, "qemu", 100+guest)
		err = errors.Join(err, e)
		for _, d := range decided {
			if d.Mark == storage.Remove {
				err = errors.Join(err, c.Free(ctx, d.ID))
			}
		}
	}
	return err
}

// BenchmarkManySnapshots lists a datastore, collects its garbage and prunes half of it.
func BenchmarkManySnapshots(b *testing.B) {
	for _, days := range []int{10, 100} {
		b.Run(fmt.Sprint(guests*days), func(b *testing.B) {
			c, ctx := node(b), b.Context()
			s, _, err := c.Activate(ctx, "backups")
			keeper, e := c.Keeper(ctx, "backups")
			if err := errors.Join(err, e); err != nil {
				b.Fatal(err)
			}
			timed := func(step string, do func() error) {
				var before, after syscall.Rusage
				began := time.Now()
				if err := errors.Join(syscall.Getrusage(0, &before), do(), syscall.Getrusage(0, &after)); err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(time.Since(began).Seconds(), "s-"+step)
				b.ReportMetric(float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano())/1e9, "cpu-s-"+step)
			}
			lists := func(want int) func() error {
				return func() error {
					all, err := c.List(ctx, "backups", storage.Backup, 0)
					if len(all) != want {
						b.Errorf("%d snapshots, not %d", len(all), want)
					}
					return err
				}
			}
			collect := func() error { return keeper.Collect(ctx, func(string, ...any) {}) }
			timed("collect-new", collect) // makes the 65,536 directories
			populate(b, s.Path(), days)
			timed("list", lists(guests*days))
			timed("collect", collect)
			timed("prune", func() error { return pruneEachGuest(ctx, c, days/2) })
			timed("list-half", lists(guests*days/2))
		})
	}
}
