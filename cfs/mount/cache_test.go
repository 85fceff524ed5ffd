package mount

import (
	"errors"
	"fmt"
	"io/fs"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"etcpve/cfs/command"
	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/tree"
)

// describeFile returns all that the three kinds of read say of a name.
func describeFile(files fs.FS, name string) string {
	info, err := fs.Stat(files, name)
	if err != nil {
		return "missing"
	}
	if !info.IsDir() {
		content, err := fs.ReadFile(files, name)
		return fmt.Sprintf("%q of %d bytes at %d, %v", content, info.Size(), info.ModTime().Unix(), err)
	}
	entries, err := fs.ReadDir(files, name)
	text := fmt.Sprint("directory at ", info.ModTime().Unix(), err)
	for _, e := range entries {
		text += fmt.Sprint(" ", e.Name(), e.IsDir())
	}
	return text
}

// The kernel is never told of these changes, as in the moment after a commit.
func TestTheCacheShowsEachChangeBeforeTheKernelKnowsOfIt(t *testing.T) {
	r := newRig(t)
	r.mount.Store(nil)
	client, random := pvefs.At(r.dir), rand.New(rand.NewPCG(1, 2))
	var names []string
	for _, top := range []string{"a", "b", "c"} {
		names = append(names, top, top+"/x", top+"/y", top+"/x/1", top+"/y/1")
	}
	pick := func() string { return names[random.IntN(len(names))] }
	ops := []command.Op{command.Write, command.Write, command.Mkdir, command.Mkdir, command.Remove, command.Rmdir, command.Rename, command.Touch}
	earlier, applied := r.tree.State(), map[command.Op]int{}
	for step := range 1500 {
		c := &command.Command{Op: ops[random.IntN(len(ops))], Path: pick(), To: pick(), Time: int64(step)}
		switch {
		case step%100 == 50:
			earlier = r.tree.State()
		case step%100 == 99: // a snapshot from the leader
			if _, err := r.tree.Restore(earlier); err != nil {
				t.Fatal(err)
			}
		case c.Op == command.Write && step%5 == 0:
			c.Time, c.Exclusive = tree.Claimed, true
			r.apply(c)
		default:
			if c.Data = []byte(fmt.Sprint(step)); r.apply(c).Err == nil {
				applied[c.Op]++
			}
		}
		for _, name := range names {
			if got, want := describeFile(client, name), describeFile(r.tree.FS(), name); got != want {
				t.Fatalf("step %d, %+v: %s: got %s, want %s", step, c, name, got, want)
			}
		}
	}
	for _, op := range ops {
		if applied[op] < 10 {
			t.Errorf("operation %v has succeeded only %d times", op, applied[op])
		}
	}
}

func TestReadsTakeFewRequests(t *testing.T) {
	const files, dir = 1000, "nodes/n1/qemu-server"
	q := &requests{}
	r := newRigWith(t, func(c *Config) { c.requests = log.New(q, "", 0) })
	r.quiet()
	r.mount.Store(nil) // the bell would make requests
	name := func(i int) string { return fmt.Sprint(dir, "/", 100+i, ".conf") }
	for i := range files {
		r.remote(command.Write, name(i), "", name(i))
	}
	client := pvefs.At(r.dir)
	readAll := func() {
		for i := range 2 * files {
			if got, err := client.Text(name(i)); err != nil || i < files && got != name(i) || i >= files && got != "" {
				t.Fatalf("%s: got %q, %v", name(i), got, err)
			}
		}
	}
	read := func(name, want string) func() {
		return func() {
			if got, err := client.ReadString(name); err != nil || !strings.Contains(got, want) {
				t.Errorf("%s: got %d bytes and error %v, want %.20q in them", name, len(got), err, want)
			}
		}
	}
	large := strings.Repeat("0123456789\n", 50_000)
	for _, c := range []struct {
		what string
		do   func()
		most int
	}{
		{"the first read of all", readAll, 45},
		{"the second", readAll, 0},
		{"after one change", func() { r.remote(command.Write, name(5), "", name(5)); readAll() }, 2},
		{"the list of guests", read(".vmlist", `"1099"`), 2},
		{"the same again", read(".vmlist", `"1099"`), 0},
		{"with a new guest", func() { r.remote(command.Write, name(files), "", "x"); read(".vmlist", `"1100"`)() }, 2},
		{"the members", read(".members", "nodename"), 1},
		{"a large file", func() { r.remote(command.Write, "large", "", large); read("large", large)() }, 6},
	} {
		q.take()
		if c.do(); len(q.list) > c.most {
			t.Errorf("%s: got the requests %v, want at most %d", c.what, q.take(), c.most)
		}
	}
}

func TestTheCacheLeavesLinksAndTemporaryFilesToTheKernel(t *testing.T) {
	r := newRig(t)
	home := "nodes/" + r.m.cfg.Node
	r.write(home+"/file", "saved")
	r.write(home+"/file.tmp.123", "unsaved")
	client := pvefs.At(r.dir)
	if _, err := client.ReadDir(home); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"local/file", home + "/file.tmp.123", home, ".debug", ".status", ".status/nodes", ".status/none", ".vmlist", ".vmlist/below"} {
		got, gotErr := client.ReadFile(name)
		want, wantErr := os.ReadFile(r.path(name))
		if string(got) != string(want) || (gotErr == nil) != (wantErr == nil) || name == ".status" && errors.Is(gotErr, fs.ErrNotExist) {
			t.Errorf("%s: got %q, %v; want %q, %v", name, got, gotErr, want, wantErr)
		}
	}
	entries, err := client.ReadDir(".")
	if err != nil || !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == ".members" }) {
		t.Errorf("the root: got %v, %v; want its virtual files too", entries, err)
	}
}
