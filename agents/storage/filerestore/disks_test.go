package filerestore

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/local"
	"etcpve/fixtures/memory"
)

// A keptHelper stands for a helper VM that keeps the disks open, and calls a function for each question.
type keptHelper struct {
	Looker
	disks  []Disk
	during func()
}

func (h *keptHelper) Ask(ctx context.Context, _ string, open Opener, _, _ string) (_ io.Reader, _ func(bool), err error) {
	if h.disks, _, err = open(context.WithoutCancel(ctx)); err == nil {
		h.during()
	}
	return strings.NewReader("41ed 0 7 ./\nend\n"), func(bool) {}, err
}

func TestAWaitingHelperLetsItsBackupBeDeleted(t *testing.T) {
	ctx, dir := t.Context(), memory.Dir(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(local.Create(dir))
	store, err := local.Open(dir, "root@pam")
	must(err)
	s := datastore.Snapshot{Type: "vm", ID: "100", Time: time.Unix(1_700_000_000, 0)}
	b, err := datastore.Create(ctx, store, s, nil)
	must(err)
	image, err := b.Image(ctx, "drive-scsi0.img", 4, nil)
	must(err)
	must(image.Write(ctx, 0, []byte("data")))
	_, err = image.Close(ctx)
	must(errors.Join(err, b.Finish(ctx, "")))

	var duringQuestion error
	helper := &keptHelper{during: func() { duringQuestion = store.Forget(ctx, s) }}
	read := func(ctx context.Context) (*datastore.Reader, error) { return datastore.Read(ctx, store, s, nil) }
	m, err := snapshot{&Index{Disks: helper}, "x", read}.machine()
	must(err)
	_, err = m.List(ctx, "/")
	must(err)
	if !errors.Is(duringQuestion, datastore.ErrBusy) {
		t.Errorf("deleting the backup during a question: got %v, want %v", duringQuestion, datastore.ErrBusy)
	}
	content := make([]byte, 4)
	if _, err := helper.disks[0].Content.ReadAt(content, 0); err != nil || string(content) != "data" {
		t.Errorf("the waiting helper reads %q, %v, want its disk", content, err)
	}
	must(store.Forget(ctx, s))
}
