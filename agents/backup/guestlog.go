package backup

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
)

// LogDir has the log of each guest's last backup, for monitoring programs.
const LogDir = "/var/log/vzdump"

// A guestLog is the log of one guest's backup, with the time in front of each line.
type guestLog struct {
	mu    sync.Mutex // guards all below
	text  bytes.Buffer
	files []*os.File
}

// maxKept is how many bytes of a log are kept in memory. Its files get all of it.
const maxKept = 16 << 20

func (l *guestLog) line(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text = host.Now().Format(time.DateTime) + " " + text + "\n"
	if l.text.Len() < maxKept {
		l.text.WriteString(text)
	}
	for _, f := range l.files {
		fmt.Fprint(f, text) // a full disk loses the line, not the backup
	}
}

// copyTo writes the log so far into a file, and from then on each new line.
func (l *guestLog) copyTo(path string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	l.files = append(l.files, f)
	_, _ = f.Write(l.text.Bytes()) // as in line
	return nil
}

func (l *guestLog) content() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.text.Bytes())
}

func (l *guestLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.files {
		f.Close()
	}
	l.files = nil
}

// uploadLog stores the guest's log with its backup, if that is a snapshot in a datastore.
func (o options) uploadLog(ctx context.Context, log *task.Log) {
	if o.guest.snapshot == nil {
		return
	}
	if err := o.depot.Log(ctx, *o.guest.snapshot, o.depot.key.Encode(o.guest.log.content())); err != nil {
		log.Warnf("the log could not be stored with the backup: %s", err)
	}
}
