package filerestore

import (
	"context"
	"errors"
	"time"

	"etcpve/agents/storage"
)

// A Lister lists a directory of a backup in another process, which keeps its helper VM between questions.
type Lister func(ctx context.Context, volume storage.Located, dir string) ([]Entry, error)

// ErrNoLister is the error of a Lister whose process cannot be asked.
var ErrNoLister = errors.New("the API does not answer")

// VolumeForCommand is Volume for a process that ends after one question, and its helper VM with it.
// The directories of a VM's backup are listed by the API if that answers, which saves a boot for each.
func (x *Index) VolumeForCommand(c storage.Catalog, id string) (Backup, error) {
	own, err := x.Volume(c, id)
	if err != nil || x.API == nil {
		return own, err
	}
	at, err := c.Locate(id)
	if err != nil { // the API takes no paths
		return own, nil
	}
	if a, err := storage.ParseArchive(at.Volume.Name, time.UTC); err != nil || a.Type != "qemu" {
		return own, nil
	}
	return listedElsewhere{own, at, x.API}, nil
}

// listedElsewhere is a backup whose directories a Lister lists. It extracts files by itself, because a slow
// reader would keep the shared helper VM from everybody else.
type listedElsewhere struct {
	Backup
	volume storage.Located
	lister Lister
}

func (l listedElsewhere) List(ctx context.Context, dir string) ([]Entry, error) {
	entries, err := l.lister(ctx, l.volume, dir)
	if errors.Is(err, ErrNoLister) {
		return l.Backup.List(ctx, dir)
	}
	return entries, err
}
