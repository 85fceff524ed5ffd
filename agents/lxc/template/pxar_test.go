package template

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aymanbagabas/go-udiff"
	"golang.org/x/sys/unix"

	"etcpve/agents/storage/datastore/pxar"
)

// surveyed is all that can be seen of a tree, but for when things were read.
func surveyed(t *testing.T, dir string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `find . -printf '%P %y %m %U:%G %T@ %l %n\n' | sort; find . -type f ! -name .pxarexclude-cli -exec sha256sum {} + | sort
find . \( -type b -o -type c \) -exec stat -c '%n %t:%T' {} + | sort; find . -print0 | sort -z | xargs -0 getfattr -h -d -m -
find . -type f -size +100k -printf '%P %s\n'; find . -type f -printf '%b\n' | awk '$1 > 1000'`)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// TestFilesComeBackAsTheyWere has a tree archived for a datastore, and unpacked again.
func TestFilesComeBackAsTheyWere(t *testing.T) {
	to, dir := target(t, nil)
	from := t.TempDir()
	cmd := exec.Command("sh", "-ec", `umask 022; mkdir -p d/empty d/private; chmod 2750 d/private; echo hi >d/a; ln d/a d/z; ln -s ../../../etc/passwd d/link; mkfifo pipe; : >empty
chown 7:8 d/a; chown -h 9:9 d/link; chmod 4755 d/a; setfattr -n user.note -v hello d/a; setfattr -n trusted.overlay.opaque -v y d/empty
setfacl -m u:9:r,g:10:x d/a; setfacl -d -m u:11:rw d/private; cp /bin/true ping; setcap cap_net_raw+ep ping; mknod null c 1 3; mknod disk b 7 130; mknod whiteout c 0 0
truncate -s 20M hole; printf end >>hole; printf '\377\n' >"$(printf 'odd\377 \nname')"; python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("socket")'
touch -d 1969-12-31T23:00:00.25Z d/a; touch -h -d 2001-02-03 d/link; touch -d 2002-02-03 d/private d; mkdir dev; : >dev/covered`)
	cmd.Dir = from
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	root, err := os.Open(from)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var archive bytes.Buffer
	if err := pxar.Pack(t.Context(), root, pxar.Options{Exclude: []string{"/dev/*"}}, &archive); err != nil {
		t.Fatal(err)
	}
	if err := to.Unpack(t.Context(), pxar.NewReader(bytes.NewReader(archive.Bytes()), nil)); err != nil {
		t.Fatal(err)
	}
	for _, same := range []string{from, dir} { // the file that was beside it has changed one, and the one below /dev the other
		if err := errors.Join(os.RemoveAll(filepath.Join(same, "dev")), os.Chtimes(same, time.Unix(0, 0), time.Unix(0, 0))); err != nil {
			t.Fatal(err)
		}
	}
	if changed := udiff.Unified("was", "is", surveyed(t, from), surveyed(t, dir)); changed != "" {
		t.Error(changed)
	}
}

// TestABackupOfAnotherLeadsNowhere has an archive with a link where a directory is later.
func TestABackupOfAnotherLeadsNowhere(t *testing.T) {
	to, _ := target(t, shifted)
	outside, from := t.TempDir(), t.TempDir()
	if err := errors.Join(os.Symlink(outside, filepath.Join(from, "a")), os.Mkdir(filepath.Join(from, "b"), 0o755), os.WriteFile(filepath.Join(from, "b/file"), []byte("x"), 0o644), unix.Mknod(filepath.Join(from, "disk"), unix.S_IFBLK, 0)); err != nil {
		t.Fatal(err)
	}
	root, err := os.Open(from)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var archive bytes.Buffer
	if err := pxar.Pack(t.Context(), root, pxar.Options{}, &archive); err != nil {
		t.Fatal(err)
	}
	named := func(name string) []byte {
		return append([]byte{0xb3, 0x17, 0x39, 0x06, 0x11, 0x21, 0x70, 0x16, 18, 0, 0, 0, 0, 0, 0, 0}, name+"\x00"...)
	}
	forged := bytes.Replace(archive.Bytes(), named("b"), named("a"), 1)
	_ = to.Unpack(t.Context(), pxar.NewReader(io.MultiReader(bytes.NewReader(forged)), nil)) // which may be an error
	if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 {
		t.Errorf("outside: %v, %v", entries, err)
	}
	if names, err := to.Root.Names("/"); err != nil || slices.Contains(names, "disk") {
		t.Error("a device of the node was made for a container that has none")
	}
}
