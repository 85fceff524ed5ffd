package dump

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"etcpve/agents/lxc/hold"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/pxar"
)

// parts writes an archive of what files are, and another one of their contents. Where only
// metadata is to tell what has changed, contents of others are taken over from the last backup.
func (s stored) parts(ctx context.Context, stage hold.Stage) error {
	meta, err := s.to.Archive(ctx, pxar.Meta)
	if err != nil {
		return err
	}
	contents, err := s.to.Archive(ctx, pxar.Contents)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.with(), 0o700); err != nil {
		return err
	}
	if s.how.Detect == "metadata" {
		err := s.last(ctx, contents, s.with())
		if errors.Is(err, fs.ErrNotExist) {
			s.Log.Printf("there is no previous backup to compare with: all files are read")
		} else if err != nil {
			s.Log.Warnf("cannot compare with the previous backup, so all files are read: %s", err)
		}
	}
	read, write := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := pxar.Split(read, meta, contents)
		read.CloseWithError(err)
		done <- err
	}()
	err = s.play(ctx, stage, hold.Parts, write)
	write.CloseWithError(err) // nil is the end
	if err = errors.Join(err, <-done); err != nil {
		return err
	}
	return errors.Join(meta.Close(), contents.Close())
}

// worn is how much of the contents may be of files that are gone, before all are read again:
// a third.
const worn = 3

// last lays out what the program compares files with.
func (s stored) last(ctx context.Context, contents *datastore.Archive, dir string) error {
	index := contents.Before()
	if index == nil {
		return fs.ErrNotExist
	}
	r, err := s.to.ReadLast(ctx)
	if err != nil {
		return err
	}
	defer r.Close()
	meta, err := r.Open(ctx, pxar.Meta)
	if err != nil {
		return err
	}
	from := io.NewSectionReader(meta, 0, meta.Size())
	used, err := pxar.Payload(pxar.NewReader(from, nil))
	if err != nil {
		return err
	}
	if gone := index.Size() - used; gone > index.Size()/worn {
		s.Log.Printf("%d of %d bytes in the previous backup belong to deleted files: all files are read", gone, index.Size())
		return nil
	}
	if err := save(filepath.Join(dir, pxar.Contents), index.Stored()); err != nil {
		return err
	}
	return save(filepath.Join(dir, pxar.Meta), io.NewSectionReader(meta, 0, meta.Size()))
}

func save(path string, from io.Reader) error {
	to, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}
