package pvefs_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/layout/treecache"
	"etcpve/fixtures/await"
	"etcpve/fixtures/mounted"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect reads a file twice, so that it is in the cache afterwards.
func expect(t *testing.T, tree pvefs.Tree, name, want string) {
	t.Helper()
	for range 2 {
		if got, err := tree.Text(name); got != want || err != nil {
			t.Fatalf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
	if treecache.Of(tree.Dir()) == nil {
		t.Fatalf("%s has no cache", tree.Dir())
	}
}

// awaitPastCache waits until a node has a content, and does not use the cache for that.
func awaitPastCache(t *testing.T, tree pvefs.Tree, name, want string) {
	t.Helper()
	await.Equal(t, name, func() string { content, _ := os.ReadFile(tree.Path(name)); return string(content) }, want)
}

const rounds = 100

func moved(round int) string { return fmt.Sprint("d/file", round) }

// TestAReaderOfACommitSeesNoOlderState has n1 count in two files, and move a file along. Readers on
// all nodes learn of each number by other ways than the cache, and keep the cache filled meanwhile.
func TestAReaderOfACommitSeesNoOlderState(t *testing.T) {
	nodes := mounted.Cluster(t, 3)
	writer := pvefs.At(nodes[0].Dir)
	must(t, errors.Join(writer.Mkdir("d"), writer.Save("d/file0", nil), writer.Save("d/count", []byte("0")), writer.Save("seen", []byte("0"))))
	var readers sync.WaitGroup
	defer readers.Wait()
	for _, node := range nodes {
		tree := pvefs.At(node.Dir)
		awaitPastCache(t, tree, "seen", "0")
		expect(t, tree, "d/count", "0")
		events, err := os.Open(tree.Path(".events"))
		must(t, err)
		readers.Go(func() {
			defer events.Close()
			for lines, round := bufio.NewScanner(events), 0; round < rounds && lines.Scan(); {
				var event struct{ Path string }
				if json.Unmarshal(lines.Bytes(), &event) == nil && event.Path == "seen" {
					round++
					checkNotOlder(t, tree, round)
				}
			}
		})
		readers.Go(func() {
			for round := 0; round < rounds; {
				content, err := os.ReadFile(tree.Path("seen"))
				if round, _ = strconv.Atoi(string(content)); err != nil || !checkNotOlder(t, tree, round) {
					return
				}
			}
		})
	}
	for round := 1; round <= rounds; round++ {
		number := []byte(strconv.Itoa(round))
		if err := errors.Join(writer.Save("d/count", number), writer.Rename(moved(round-1), moved(round)), writer.Write("seen", number)); err != nil {
			for _, node := range nodes {
				node.Stop() // which ends the readers
			}
			t.Fatal(err)
		}
	}
}

func checkNotOlder(t *testing.T, tree pvefs.Tree, round int) bool {
	text, err := tree.ReadString("d/count")
	if count, _ := strconv.Atoi(text); err != nil || count < round {
		t.Errorf("%s: got the count %q, %v after round %d", tree.Dir(), text, err, round)
	}
	if _, err := tree.Stat(moved(round - 1)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s: %s has been renamed, but its error is %v", tree.Dir(), moved(round-1), err)
	}
	isFound := false
	for later := round; later <= rounds && !isFound; later++ {
		_, err := tree.ReadFile(moved(later))
		isFound = err == nil
	}
	if !isFound {
		t.Errorf("%s: %s is missing, and so are its later names", tree.Dir(), moved(round))
	}
	_, _ = tree.Stat(moved(round + 1)) // the cache learns that the next name is missing
	entries, err := tree.ReadDir("d")
	for _, e := range entries {
		if number := 0; err == nil && e.Name()[0] == 'f' {
			if _, err = fmt.Sscanf(e.Name(), "file%d", &number); number < round {
				err = fmt.Errorf("%s is listed", e.Name())
			}
		}
	}
	if err != nil {
		t.Errorf("%s: after round %d: %v", tree.Dir(), round, err)
	}
	return !t.Failed()
}

func TestTheCacheEndsWithItsDaemon(t *testing.T) {
	nodes := mounted.Cluster(t, 3)
	n1, n2 := pvefs.At(nodes[0].Dir), pvefs.At(nodes[1].Dir)
	for i, end := range []func(){func() { nodes[1].Stop() }, func() { nodes[1].Kill(t) }} {
		before, after := fmt.Sprint("before ", i), fmt.Sprint("after ", i)
		must(t, n1.Waiting(t.Context(), pvefs.RestartTimeout).Save("file", []byte(before)))
		awaitPastCache(t, n2, "file", before)
		expect(t, n2, "file", before)
		end()
		if got, err := n2.ReadString("file"); err == nil {
			t.Errorf("got %q without pmxcfs, want an error", got)
		}
		must(t, n1.Waiting(t.Context(), pvefs.RestartTimeout).Save("file", []byte(after)))
		nodes[1].StartAgain(t)
		awaitPastCache(t, n2, "file", after)
		expect(t, n2, "file", after)
	}
}

func TestTheCacheFollowsTheQuorum(t *testing.T) {
	nodes := mounted.Cluster(t, 2)
	n1, n2 := pvefs.At(nodes[0].Dir), pvefs.At(nodes[1].Dir)
	must(t, n1.Save("file", []byte("first")))
	expect(t, n1, "file", "first")
	members, err := n1.ReadString(".members")
	must(t, err)
	nodes[1].Stop()
	await.True(t, "n1 has no quorum", func() bool { return !n1.IsWritable("nodes") })
	if err := n1.Save("file", []byte("refused")); !n1.IsDueToQuorum(err) {
		t.Errorf("a save without quorum: got %v", err)
	}
	expect(t, n1, "file", "first")
	if now, err := n1.ReadString(".members"); now == members || err != nil {
		t.Errorf("got the members %s, %v without quorum", now, err)
	}
	nodes[1].StartAgain(t)
	must(t, n2.Waiting(t.Context(), pvefs.RestartTimeout).Save("file", []byte("second")))
	awaitPastCache(t, n1, "file", "second")
	expect(t, n1, "file", "second")
}

// A restored database counts its versions and inodes again from those of the backup.
func TestTheCacheShowsARestoredTree(t *testing.T) {
	node := mounted.Start(t, t.TempDir(), "n1")
	tree, backup := pvefs.At(node.Dir), filepath.Join(t.TempDir(), "backup.db")
	must(t, tree.Save("file", []byte("old")))
	node.Pvecm(t, "backup", backup, "--db", node.Database())
	must(t, errors.Join(tree.Save("file", []byte("new")), tree.Save("added", []byte("new"))))
	expect(t, tree, "file", "new")
	expect(t, tree, "added", "new")
	node.Pvecm(t, "restore", backup, "--replace", "1", "--db", node.Database(), "--mount", node.Dir)
	expect(t, tree, "file", "old")
	expect(t, tree, "added", "")
}

func TestAUserReadsNothingFromTheCacheOfRoot(t *testing.T) {
	tree := pvefs.At(mounted.Node(t, "n1"))
	must(t, os.Chmod(filepath.Dir(tree.Dir()), 0o755))
	for _, name := range []string{"priv/secret", "file"} {
		must(t, tree.Save(name, []byte("text")))
		expect(t, tree, name, "text")
	}
	var user sync.WaitGroup
	defer user.Wait()
	user.Go(func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		if err := errors.Join(syscall.Setfsgid(20000), syscall.Setfsuid(20000)); err != nil {
			t.Error(err)
		}
		if _, err := tree.ReadDir("nodes"); err != nil {
			t.Errorf("a directory that all may list: %v", err)
		}
		for _, name := range []string{"priv/secret", "file", treecache.File} {
			if got, err := tree.ReadFile(name); !errors.Is(err, fs.ErrPermission) {
				t.Errorf("%s: got %q, %v; want a refusal", name, got, err)
			}
		}
	})
}

func TestTheHistoryReadsAsThroughTheKernel(t *testing.T) {
	tree := pvefs.At(mounted.Node(t, "n1"))
	must(t, errors.Join(tree.Save("nodes/n1/file", []byte("text")), tree.Save("nodes/n1/file", nil), tree.Remove("nodes/n1/file")))
	names := []string{"nodes", "nodes/n1/file", "nodes/n1/file/log", "nodes/n1/file/logins", "local/file/log", "nodes/n1/none/log"}
	for index := range 40 {
		names = append(names, fmt.Sprint("nodes/n1/file/", index))
	}
	versions := 0
	for _, name := range names {
		got, gotErr := tree.ReadFile(".history/" + name)
		want, wantErr := os.ReadFile(tree.Path(".history", name))
		if string(got) != string(want) || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
			t.Errorf("%s: got %q, %v; want %q, %v", name, got, gotErr, want, wantErr)
		}
		if string(got) == "text" {
			versions++
		}
	}
	if versions != 1 {
		t.Errorf("got %d versions with the first content, want 1", versions)
	}
}
