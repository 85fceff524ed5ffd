package pxar

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func pack(t testing.TB, dir string, exclude ...string) []byte {
	t.Helper()
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var out bytes.Buffer
	if err := Pack(t.Context(), f, Options{Exclude: exclude}, &out); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func shell(t testing.TB, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// read goes through an archive, and returns what is said of its files and their contents.
func read(t testing.TB, r *Reader) (all []*tar.Header, contents map[string]string) {
	t.Helper()
	contents = map[string]string{}
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return all, contents
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil || int64(len(b)) != h.Size {
			t.Fatalf("%s: %d of %d bytes, %v", h.Name, len(b), h.Size, err)
		}
		all, contents[h.Name] = append(all, h), string(b)
	}
}

func TestTheFormatIsTheOneOfProxmoxBackupServer(t *testing.T) {
	if got := hashOf("etc"); got != 0xd0c229edbd411e9a {
		t.Errorf("the hash of etc is %x", got)
	}
	for n, want := range map[int]string{0: "[]", 1: "[0]", 2: "[1 0]", 5: "[3 1 4 0 2]", 10: "[6 3 8 1 5 7 9 0 2 4]"} {
		sorted, order := make([]child, n), []uint64{}
		for i := range sorted {
			sorted[i].hash = uint64(i)
		}
		for _, c := range treeOrder(sorted) {
			order = append(order, c.hash)
		}
		if got := fmt.Sprint(order); got != want {
			t.Errorf("%d entries are in the order %s, want %s", n, got, want)
		}
	}
	dir := t.TempDir()
	shell(t, dir, "printf hi >a")
	b := pack(t, dir)
	if len(b) != 212 {
		t.Fatalf("%d bytes", len(b))
	}
	for at, want := range map[int]uint64{0: itemEntry, 56: itemName, 74: itemEntry, 130: itemPayload, 148: itemGoodbye, 164: hashOf("a"), 172: 92, 180: 92, 188: tail, 196: 148, 204: 64} {
		var got uint64
		for i := range 8 {
			got |= uint64(b[at+i]) << (8 * i)
		}
		if got != want {
			t.Errorf("at %d is %x, want %x", at, got, want)
		}
	}
}

// grow makes a random tree, with files of all kinds that a user can make and some of root's.
func grow(t testing.TB, dir string, random *rand.Rand, depth int) {
	t.Helper()
	for range random.IntN(12) {
		name := filepath.Join(dir, fmt.Sprintf("%c%d", "aä\n \xff"[random.IntN(5)], random.IntN(1000)))
		if _, err := os.Lstat(name); err == nil {
			continue
		}
		var err error
		switch kind := random.IntN(9); {
		case kind < 3 && depth > 0:
			if err = os.Mkdir(name, 0o700|os.FileMode(random.IntN(64))); err == nil {
				grow(t, name, random, depth-1)
			}
		case kind == 4:
			err = os.Symlink(fmt.Sprint("../", random.IntN(100)), name)
		case kind == 5:
			err = unix.Mkfifo(name, 0o600)
		case kind == 6:
			err = unix.Mknod(name, unix.S_IFSOCK|0o600, 0)
		case kind == 7:
			err = os.WriteFile(name, nil, 0o644)
			if err == nil {
				err = os.Link(name, name+"link")
			}
		default:
			b := make([]byte, random.IntN(100_000))
			for i := range min(len(b), 100) {
				b[i] = byte(random.Uint32())
			}
			err = os.WriteFile(name, b, 0o644)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			t.Fatal(err)
		}
	}
}

func TestArchivesHaveWhatWasThere(t *testing.T) {
	for seed := range uint64(5) {
		dir := t.TempDir()
		grow(t, dir, rand.New(rand.NewPCG(seed, 0)), 4)
		b := pack(t, dir)
		all, contents := read(t, NewReader(struct{ io.Reader }{bytes.NewReader(b)}, nil))
		archive := Open(bytes.NewReader(b), int64(len(b)), nil)
		var catalog bytes.Buffer
		if err := WriteCatalog(NewReader(bytes.NewReader(b), nil), "root.pxar.didx", &catalog); err != nil {
			t.Fatal(err)
		}
		next := 0
		err := filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			h := all[next]
			next++
			name, _ := filepath.Rel(dir, file)
			info, err := d.Info()
			if err != nil {
				return err
			}
			if h.Name != name || h.Typeflag != tar.TypeLink && (h.FileInfo().Mode().Perm() != info.Mode().Perm() || !h.ModTime.Equal(info.ModTime())) {
				t.Fatalf("seed %d: %s is %+v, not %v", seed, name, h, info)
			}
			if h.Typeflag == tar.TypeReg {
				if want, err := os.ReadFile(file); err != nil || contents[name] != string(want) {
					t.Errorf("seed %d: %q has another content, %v", seed, name, err)
				}
			}
			r, err := archive.At(name)
			if err != nil {
				t.Fatal(err)
			}
			below, same := read(t, r)
			if below[0].Name != h.Name || same[name] != contents[name] {
				t.Errorf("seed %d: %q is found as %+v", seed, name, below[0])
			}
			if !d.IsDir() {
				return nil
			}
			entries, err := os.ReadDir(file)
			listed, err2 := List(bytes.NewReader(catalog.Bytes()), int64(catalog.Len()), path.Join("root.pxar.didx", name))
			if err != nil || err2 != nil || !slices.EqualFunc(entries, listed, func(a os.DirEntry, b Entry) bool { return a.Name() == b.Name && a.IsDir() == (b.Kind == 'd') }) {
				t.Errorf("seed %d: %q has %v, and in the catalog %v, %v, %v", seed, name, entries, listed, err, err2)
			}
			return nil
		})
		if err != nil || next != len(all) {
			t.Errorf("seed %d: %d of %d files, %v", seed, next, len(all), err)
		}
		for _, gone := range []string{"/gone", "/gone/below", "a/../..x"} {
			if _, err := archive.At(gone); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %v", gone, err)
			}
		}
	}
}

func TestAttributesAreKept(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give files away")
	}
	dir := t.TempDir()
	shell(t, dir, `echo hi >a; chown 7:8 a; chmod 4750 a; touch -d @-5.25 a; setfattr -n user.note -v hello a; setfacl -m u:9:r,g:10:x,m:rx a
mkdir d; setfacl -d -m u:11:rw d; cp /bin/true p; setcap cap_net_raw+ep p; mknod c c 1 3; mknod b b 7 130; chattr +d a`)
	all, _ := read(t, NewReader(bytes.NewReader(pack(t, dir)), nil))
	got := ""
	for _, h := range all[1:] {
		got += fmt.Sprintf("%s %c %o %d:%d %d,%d", h.Name, h.Typeflag, h.Mode, h.Uid, h.Gid, h.Devmajor, h.Devminor)
		if h.Name == "a" {
			got += fmt.Sprint(" ", h.ModTime.UnixMilli())
		}
		for _, key := range slices.Sorted(func(yield func(string) bool) {
			for key := range h.PAXRecords {
				if !yield(key) {
					return
				}
			}
		}) {
			value := h.PAXRecords[key]
			if strings.HasSuffix(key, "capability") {
				value = fmt.Sprint(len(value))
			}
			got += fmt.Sprintf(" %s=%s", strings.TrimPrefix(key, "SCHILY."), strings.ReplaceAll(value, "\n", " "))
		}
		got += "\n"
	}
	want := `a 0 4750 7:8 0,0 -5250 acl.access=user::rwx user:9:r-- group::r-x group:10:--x mask::r-x other::---  fflags=nodump xattr.user.note=hello
b 4 644 0:0 7,130
c 3 644 0:0 1,3
d 5 755 0:0 0,0 acl.default=user::rwx user:11:rw- group::r-x mask::rwx other::r-x 
p 0 755 0:0 0,0 xattr.security.capability=20
`
	if got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
}

func TestPatternsKeepFilesOut(t *testing.T) {
	dir := t.TempDir()
	shell(t, dir, `mkdir -p tmp/sub home/tmp/x home/cache/deep/er; touch tmp/junk tmp/sub/a home/tmp/kept home/a.o home/b.o home/cache/deep/er/f home/cache/g
printf '\357\273\277# mine\r\n\r\n*.o\r\n!/b.o\r\ncache/**/f\r\ng/\r\n' >home/.pxarexclude`)
	all, contents := read(t, NewReader(bytes.NewReader(pack(t, dir, "/tmp/?*", "home/tm[!q]/x")), nil))
	var names []string
	for _, h := range all {
		names = append(names, h.Name)
	}
	want := ". home home/.pxarexclude home/b.o home/cache home/cache/deep home/cache/deep/er home/cache/g home/tmp home/tmp/kept tmp .pxarexclude-cli"
	if got := strings.Join(names, " "); got != want || contents[GivenFile] != "/tmp/?*\nhome/tm[!q]/x" {
		t.Errorf("%s, %q", got, contents[GivenFile])
	}
}

// TestASplitArchiveIsRead has one whose contents are elsewhere, with something in between.
func TestASplitArchiveIsRead(t *testing.T) {
	var meta, payloads bytes.Buffer
	p := packer{out: bufio.NewWriter(&payloads)}
	p.bytes(0x834c68c2194a4ed2, "")
	p.put([]byte("left of an earlier one"))
	at := p.at
	p.bytes(itemPayload, "hi")
	p.out.Flush()
	p = packer{out: bufio.NewWriter(&meta)}
	p.numbers(itemVersion, 2)
	p.bytes(itemPrelude, "anything")
	began := p.at
	p.numbers(itemEntry, unix.S_IFDIR|0o755, 0, 0, 0, 0)
	file := p.at
	p.bytes(itemName, "a\x00")
	p.numbers(itemEntry, unix.S_IFREG|0o644, 0, 0, 0, 0)
	p.numbers(itemPayloadRef, at, 2)
	p.goodbye(began, []child{{hashOf("a"), file, p.at - file + 2}})
	p.out.Flush()
	for _, name := range []string{"/", "/a"} {
		r, err := Open(bytes.NewReader(meta.Bytes()), int64(meta.Len()), bytes.NewReader(payloads.Bytes())).At(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, contents := read(t, r); contents["a"] != "hi" {
			t.Errorf("%s: %q", name, contents)
		}
	}
}

// FuzzReader has archives that somebody has made up: they end, and lead nowhere.
func FuzzReader(f *testing.F) {
	dir := f.TempDir()
	grow(f, dir, rand.New(rand.NewPCG(3, 0)), 2)
	f.Add(pack(f, dir))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := NewReader(bytes.NewReader(b), bytes.NewReader(b))
		for range 10_000 {
			h, err := r.Next()
			if err != nil {
				break
			}
			if clean := path.Clean("/" + h.Name)[1:]; clean != h.Name && h.Name != "." || path.Base(h.Name) == ".." {
				t.Errorf("a file is called %q", h.Name)
			}
			if _, err := io.CopyN(io.Discard, r, 1<<20); err != nil && !errors.Is(err, io.EOF) {
				break
			}
		}
		if r, err := Open(bytes.NewReader(b), int64(len(b)), nil).At("a/b"); err == nil {
			_, _ = r.Next() // whatever it is
		}
		_, _ = List(bytes.NewReader(b), int64(len(b)), "a/b")
	})
}

func TestMaxEntriesCountsOnePathAtATime(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a/1", "a/2", "b/1", "b/2", "b/3"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for most, want := range map[int]string{4: "/b: this directory and its parents have more than 4 entries", 5: "<nil>"} {
		root, err := os.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer root.Close()
		if err := Pack(t.Context(), root, Options{MaxEntries: most}, io.Discard); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%d at most: %v", most, err)
		}
	}
}
