package filerestore

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
)

// makeArchive packs a small root directory as a backup does.
func makeArchive(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	script := `mkdir -p root/etc/vzdump root/srv/data root/opt; cd root
echo conf >etc/vzdump/pct.conf; echo >etc/vzdump/pct.fw; echo web >etc/hostname; ln etc/hostname srv/data/name; ln etc/hostname srv/data/other
echo hello >srv/data/a; ln srv/data/a srv/data/b; ln -s /etc/passwd srv/data/link; truncate -s 5M srv/data/hole; mkfifo srv/data/pipe
tar --create --file=../vzdump-lxc-100-2026_01_02-03_04_05.tar --format=posix --sparse --sort=name ./etc/vzdump/pct.conf ./etc/vzdump/pct.fw .`
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(dir, "vzdump-lxc-100-2026_01_02-03_04_05.tar")
}

func TestFilesAreListedAndRead(t *testing.T) {
	plain := makeArchive(t)
	for _, program := range []string{"zstd", "gzip", "lzop"} {
		if out, err := exec.Command(program, "-k", plain).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	index := new(Index)
	for _, ending := range []string{"", ".zst", ".gz", ".lzo"} {
		a, err := index.Open(plain + ending)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		entries, err := a.List(t.Context(), "/srv/data")
		for _, e := range entries {
			got += fmt.Sprintf("%s %c %d, ", strings.TrimPrefix(e.Path, "/srv/data/"), e.Kind, e.Size)
		}
		if want := "a f 6, b h 0, hole f 5242880, link l 0, name h 0, other h 0, pipe p 0, "; got != want || err != nil {
			t.Errorf("%q: %q, %v", ending, got, err)
		}
		for name, want := range map[string]string{"/srv/data/a": "hello\n", "srv/data/name": "web\n", "/../../etc/hostname": "web\n"} {
			var out bytes.Buffer
			err := Extract(t.Context(), a, name, false, func(file string) io.Writer { return &out })
			if out.String() != want || err != nil {
				t.Errorf("%q: %s is %q, %v", ending, name, out.String(), err)
			}
		}
	}
	a, _ := index.Open(plain)
	for _, name := range []string{"/gone", "/srv/data/link", "/etc/vzdump/pct.conf"} {
		if err := Extract(t.Context(), a, name, false, func(string) io.Writer { t.Errorf("%s is begun", name); return io.Discard }); err == nil {
			t.Errorf("%s is extracted", name)
		}
	}
	if _, err := a.List(t.Context(), "/etc/hostname"); err == nil {
		t.Error("a file is listed")
	}
	if err := os.Truncate(plain, 5000); err != nil {
		t.Fatal(err)
	}
	if list, err := a.List(t.Context(), "/"); err == nil {
		t.Errorf("an archive that was cut off has %v", list)
	}
}

func TestADirectoryIsPacked(t *testing.T) {
	a, err := new(Index).Open(makeArchive(t))
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	err = Extract(t.Context(), a, "/srv/data", false, func(file string) io.Writer {
		if file != "data.zip" {
			t.Errorf("it is called %s", file)
		}
		return &out
	})
	if err != nil {
		t.Fatal(err)
	}
	packed := out.Bytes()
	z, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, f := range z.File {
		if f.UncompressedSize64 > 100 {
			got += fmt.Sprintf("%s %d, ", f.Name, f.UncompressedSize64)
			continue
		}
		r, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r)
		if got += fmt.Sprintf("%s %q, ", f.Name, text); err != nil {
			t.Error(err)
		}
	}
	if want := `a "hello\n", b "a", hole 5242880, link "/etc/passwd", name "web\n", other "name", `; got != want {
		t.Errorf("zip: %s", got)
	}
	if got := packedNames(t, a, "/srv/data"); got != "a 0 6 , b 1 0 a, hole 0 5242880 , link 2 0 /etc/passwd, pipe 6 0 , name 0 4 , other 1 0 name, " {
		t.Errorf("tar: %s", got)
	}
}

// packedNames is what a directory has as tar.zst.
func packedNames(t *testing.T, from Backup, dir string) (got string) {
	t.Helper()
	var out bytes.Buffer
	err := Extract(t.Context(), from, dir, true, func(file string) io.Writer {
		if file != path.Base(dir)+".tar.zst" {
			t.Errorf("it is called %s", file)
		}
		return &out
	})
	if err != nil {
		t.Fatal(err)
	}
	plain, err := zstd.NewReader(&out)
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(plain); ; {
		h, err := r.Next()
		if err == io.EOF {
			return got
		}
		if err != nil {
			t.Fatal(err)
		}
		got += fmt.Sprintf("%s %c %d %s, ", h.Name, h.Typeflag, h.Size, h.Linkname)
	}
}

// TestAnArchiveIsReadOnceWhoeverWaits lists one whose reading takes longer than somebody
// waits.
func TestAnArchiveIsReadOnceWhoeverWaits(t *testing.T) {
	index := new(Index)
	a, err := index.Open(makeArchive(t))
	if err != nil {
		t.Fatal(err)
	}
	index.tars.Lock() // another archive is being read
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if list, err := a.List(ctx, "/"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v, %v", list, err)
	}
	index.tars.Unlock()
	if list, err := a.List(t.Context(), "/"); len(list) != 3 || err != nil {
		t.Errorf("%v, %v", list, err)
	}
	index.tars.Lock() // it is not read again
	defer index.tars.Unlock()
	ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if list, err := a.List(ctx, "/"); len(list) != 3 || err != nil {
		t.Errorf("%v, %v", list, err)
	}
}
