package template

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/fixtures/filetree"
)

func shell(t *testing.T, dir, script string) []byte {
	t.Helper()
	var said bytes.Buffer
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Stderr = dir, &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, &said)
	}
	return out
}

// TestSparseFilesOfGNUTar has each of its formats, with a hole that would take minutes to read.
func TestSparseFilesOfGNUTar(t *testing.T) {
	from := t.TempDir()
	shell(t, from, `mkdir d; cd d; for i in $(seq 40) 100000000; do printf x | dd of=lastlog bs=8192 seek=$i status=none; done
		truncate -s 1T lastlog empty; echo hi >"$(printf %0200d 1)"; ln -s "$(printf %0200d 1)" link; touch -h -d @5 * .`)
	want := filetree.Describe(t, from+"/d", filetree.Without{Flags: true})
	for _, format := range []string{"--format=gnu --label=x", "--format=posix", "--format=posix --sparse-version=0.0", "--format=posix --sparse-version=0.1"} {
		to, dir := target(t, nil)
		if err := to.Unpack(t.Context(), newTar(bytes.NewReader(shell(t, from, "tar -cS "+format+" d")))); err != nil {
			t.Fatalf("%s: %v", format, err)
		}
		if got := filetree.Describe(t, dir+"/d", filetree.Without{Flags: true}); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", format, got, want)
		}
	}
}

// sparseMember is an archive of one file in format 1.0.
func sparseMember(t *testing.T, size int, sparseMap, data string) []byte {
	sparseMap += strings.Repeat("\x00", int(padding(int64(len(sparseMap)))))
	archive := packed(t, tar.Header{Name: "f", Linkname: sparseMap + data, PAXRecords: map[string]string{"GNU.SPARSE.major": "1", "GNU.SPARSE.minor": "0", "GNU.SPARSE.realsize": fmt.Sprint(size)}})
	return bytes.ReplaceAll(archive, []byte("GNU.SPARSE"), []byte("GNU.sparse")) // which package tar does not write
}

func TestASparseMapOfMoreThanOneMiB(t *testing.T) {
	const pieces = 200_000
	sparseMap := fmt.Appendln(nil, pieces)
	for i := range pieces {
		sparseMap = fmt.Appendf(sparseMap, "%d\n1\n", 2*i)
	}
	r := newTar(bytes.NewReader(sparseMember(t, 2*pieces, string(sparseMap), strings.Repeat("x", pieces))))
	if _, err := r.Next(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || string(got) != strings.Repeat("x\x00", pieces) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	for _, bad := range []string{"2\n5\n1\n0\n1\n", "1\n9\n2\n", "1\n0\n1\n", "1\n-1\n2\n", "99999999999\n", "x\n"} {
		if _, err := newTar(bytes.NewReader(sparseMember(t, 10, bad, "xx"))).Next(); !errors.Is(err, errNoTar) {
			t.Errorf("map %q: %v", bad, err)
		}
	}
}

// endless is an archive of one file that never ends. Reading it stops the task.
type endless struct{ stop func() }

func (endless) Next() (*tar.Header, error) {
	return &tar.Header{Name: "f", Typeflag: tar.TypeReg}, nil
}

func (e endless) Read(p []byte) (int, error) { e.stop(); return len(p), nil }

func TestAStoppedTaskEndsInsideAFile(t *testing.T) {
	to, _ := target(t, nil)
	to.Skipped = func(err error) { t.Errorf("skipped: %v", err) }
	ctx, stop := context.WithCancel(t.Context())
	if err := to.Unpack(ctx, endless{stop}); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestWhatCannotBeRestoredIsNamed(t *testing.T) {
	to, dir := target(t, shifted)
	acl := map[string]string{"SCHILY.acl.access": "user::rw-\nuser:olduser:rwx\nuser:5:r--\ngroup::---\nmask::rwx\nother::---\n"}
	err := to.Unpack(t.Context(), newTar(bytes.NewReader(packed(t,
		tar.Header{Name: "a", PAXRecords: acl}, tar.Header{Name: "b", PAXRecords: acl},
		tar.Header{Name: "chroot/null", Typeflag: tar.TypeChar, Devmajor: 1, Devminor: 3}, tar.Header{Name: "null", Typeflag: tar.TypeLink, Linkname: "chroot/null"},
		tar.Header{Name: "c", PAXRecords: map[string]string{"ETCPVE.project": "7", "SCHILY.xattr.trusted.x": "y"}}))))
	if err != nil {
		t.Fatal(err)
	}
	got, err := to.Finish(t.Context())
	if want := []string{
		`"/a" and 1 more: ACL entry skipped: user "olduser" is unknown on this node`,
		`"/chroot/null": device node skipped, because the container is unprivileged`,
		`"/null": hard link skipped, because its target was skipped`,
		`"/c": project ID not set: only root@pam can restore it into an unprivileged container`,
		`"/c": trusted.* or security.* attribute not set, because the container is unprivileged`,
	}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v\nwant %q", got, err, want)
	}
	if got, want := string(shell(t, dir, "getfacl -cn a")), "user::rw-\nuser:100005:r--\ngroup::---\nmask::rwx\nother::---\n\n"; got != want {
		t.Errorf("the rest of the ACL is %q, want %q", got, want)
	}
}

func TestAPathLongerThanTheKernelTakes(t *testing.T) {
	to, dir := target(t, nil)
	name := strings.Repeat(strings.Repeat("d", 200)+"/", 50) + "file"
	if err := to.Unpack(t.Context(), newTar(bytes.NewReader(packed(t, tar.Header{Name: name, Linkname: "x"})))); err != nil {
		t.Fatal(err)
	}
	if got := string(shell(t, dir, "find . -type f -size 1c")); got != "./"+name+"\n" {
		t.Errorf("found %q", got)
	}
}

// TestLayerRules are those of layer.md in the image specification.
func TestLayerRules(t *testing.T) {
	file := func(name, text string) tar.Header { return tar.Header{Name: name, Linkname: text} }
	directory := tar.Header{Name: "data", Typeflag: tar.TypeDir}
	linked := []tar.Header{file("srv/keep", "old"), {Name: "data", Typeflag: tar.TypeSymlink, Linkname: "srv"}}
	for name, c := range map[string]struct {
		lower, upper []tar.Header
		want         string
	}{
		"opaque directory over a link": {linked, []tar.Header{directory, file("data/.wh..wh..opq", ""), file("data/new", "new")}, "data/new:new srv/keep:old"},
		"whiteouts before it":          {linked, []tar.Header{file("data/.wh..wh..opq", ""), file("data/.wh.keep", ""), directory}, "srv/keep:old"},
		"directory over a link":        {linked, []tar.Header{directory, file("data/keep", "new")}, "data/keep:new srv/keep:old"},
		"directory over a file":        {[]tar.Header{file("data", "old")}, []tar.Header{directory, file("data/a", "new")}, "data/a:new"},
		"file over a directory":        {[]tar.Header{directory, file("data/a", "old")}, []tar.Header{file("data", "new"), file("data/.wh.a", "")}, "data:new"},
		"whiteout of its own layer":    {[]tar.Header{file("a", "old"), file("data/b", "old")}, []tar.Header{file("a", "new"), file("data/c", "new"), file(".wh.a", ""), file(".wh.data", "")}, "a:new data/c:new"},
		"one name of two is replaced":  {[]tar.Header{file("a", "old"), {Name: "b", Typeflag: tar.TypeLink, Linkname: "a"}}, []tar.Header{file("a", "new")}, "a:new b:old"},
	} {
		to, dir := target(t, nil)
		upper := packed(t, c.upper...)
		upper = upper[:len(upper)-2*block] // a layer needs no end blocks
		if _, err := to.Fill(t.Context(), save(t, image(t, `{"config":{"Cmd":["/a"]}}`, packed(t, c.lower...), upper))); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := strings.Join(strings.Fields(string(shell(t, dir, "grep -r . | sort"))), " "); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestDevicesOfATemplateAreMadeForAPrivilegedContainer(t *testing.T) {
	to, dir := target(t, nil)
	err := to.Unpack(t.Context(), newTar(bytes.NewReader(packed(t, tar.Header{Name: "var/spool/postfix/dev/random", Typeflag: tar.TypeChar, Devmajor: 1, Devminor: 8}))))
	info, statErr := os.Lstat(filepath.Join(dir, "var/spool/postfix/dev/random"))
	if err != nil || statErr != nil || info.Mode()&os.ModeCharDevice == 0 {
		t.Errorf("%v, %v, %v", err, statErr, info)
	}
}

// FuzzTarReader expects a member that is read without an error to have the size in its header.
func FuzzTarReader(f *testing.F) {
	for _, format := range []tar.Format{tar.FormatPAX, tar.FormatGNU} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		err := w.WriteHeader(&tar.Header{Name: strings.Repeat("long/", 60) + "name", Size: 1, Format: format})
		_, writeErr := w.Write([]byte("x"))
		if err := errors.Join(err, writeErr, w.Close()); err != nil {
			f.Fatal(err)
		}
		f.Add(archive.Bytes())
	}
	const limit = 1 << 20 // a hole can have any size
	f.Fuzz(func(t *testing.T, archive []byte) {
		r := newTar(bytes.NewReader(archive))
		for h, err := r.Next(); err == nil; h, err = r.Next() {
			n, err := io.Copy(io.Discard, io.LimitReader(r, limit))
			if err == nil && h.Typeflag == tar.TypeReg && n != min(h.Size, limit) {
				t.Fatalf("%s: read %d bytes, want %d", h.Name, n, h.Size)
			}
		}
	})
}
