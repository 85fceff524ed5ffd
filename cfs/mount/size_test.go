package mount

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"etcpve/cfs/command"
)

// readReportedSize reads as many bytes as fstat reports.
func readReportedSize(f *os.File) (string, error) {
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	content := make([]byte, info.Size())
	_, err = io.ReadFull(f, content)
	return string(content), err
}

// waysToSave returns functions that give "file" a new content.
func (r *rig) waysToSave() map[string]func(content string) {
	return map[string]func(string){
		"on another node": func(content string) { r.remote(command.Write, "file", "", content) },
		"in place":        func(content string) { r.write("file", content) },
		"by a rename": func(content string) {
			r.write("file.tmp.1", content)
			if err := os.Rename(r.path("file.tmp.1"), r.path("file")); err != nil {
				r.t.Fatal(err)
			}
		},
	}
}

func TestAnOpenFileKeepsItsSizeUntilItIsRead(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var seconds atomic.Int64
	began := time.Now()
	r := newRigWith(t, func(c *Config) {
		c.Now = func() time.Time { return began.Add(time.Duration(seconds.Load()) * time.Second) }
	})
	const before, after = "the longer content\n", "short\n"
	openAndSave := func(save func(string)) *os.File {
		save(before)
		f, err := os.Open(r.path("file"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		save(after)
		r.quiet()
		return f
	}
	wantNewSize := func(when string) {
		if info, err := os.Stat(r.path("file")); err != nil || info.Size() != int64(len(after)) {
			t.Errorf("%s: got %+v, %v; want %d bytes", when, info, err, len(after))
		}
	}
	for way, save := range r.waysToSave() {
		f := openAndSave(save)
		r.sh(fmt.Sprintf("test $(stat -c %%s file) = %d", len(after)))
		if got, err := readReportedSize(f); got != before || err != nil {
			t.Errorf("saved %s: read %q, %v; want %q", way, got, err, before)
		}
		wantNewSize("saved " + way + ", after the read")

		openAndSave(save)
		seconds.Add(6)
		wantNewSize("saved " + way + ", and never read")
	}
}

func TestAnOpenFileHasItsSizeBeforeTheKernelHearsOfTheSave(t *testing.T) {
	r := newRig(t)
	r.remote(command.Write, "file", "", "short\n")
	r.quiet()
	r.sh("stat file; stat file") // the kernel caches the size
	r.mount.Store(nil)           // and is not told of the next save
	const want = "the longer content\n"
	r.remote(command.Write, "file", "", want)
	f, err := os.Open(r.path("file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got, err := readReportedSize(f); got != want || err != nil {
		t.Errorf("read %q, %v; want %q", got, err, want)
	}
}
