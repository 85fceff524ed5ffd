package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/cfs/layout/pvefs"
	"etcpve/cfs/pvecm"
	"etcpve/fixtures/loopback"
)

// ask runs a command of pvecm against the daemon of the test.
func (n *node) ask(args ...string) string {
	n.t.Helper()
	var out strings.Builder
	if code := pvecm.Main(append(args, "--socket", socket(n.db)), strings.NewReader(""), &out, &out); code != 0 {
		n.t.Fatalf("pvecm %s: %s", strings.Join(args, " "), out.String())
	}
	return out.String()
}

// restart ends the daemon and starts it with other arguments.
func (n *node) restart(args ...string) {
	n.t.Helper()
	if err := errors.Join(n.cmd.Process.Signal(syscall.SIGTERM), n.end()); err != nil {
		n.t.Fatalf("%v\n%s", err, n.log.String())
	}
	n.start(args...)
}

func (n *node) exists(name string) bool {
	_, err := os.Stat(n.path(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.t.Fatal(err)
	}
	return err == nil
}

// TestLocalModeIsLeftAsTheOperatorSays: a member is again what it was, or in no cluster any
// more when corosync.conf was removed.
func TestLocalModeIsLeftAsTheOperatorSays(t *testing.T) {
	n := newNode(t)
	n.start()
	n.ask("updatecerts", "--silent", "--mount", n.dir, "--node", "n1")
	n.ask("create", "lab", "--link0", loopback.Address(1).String())
	n.write("member", "x")

	n.restart("-l")
	if !n.exists("member") || !strings.Contains(n.ask("status"), "local mode") {
		t.Error("local mode does not show the tree, or does not say what it is")
	}
	n.write("trial", "x")
	n.restart("-l") // once more, with what it was held already
	if !n.exists("trial") {
		t.Error("local mode has forgotten what was written in it")
	}

	n.restart()
	if n.exists("trial") || !n.exists("member") {
		t.Error("what was written in local mode came into the cluster, or something is lost")
	}
	if kept, err := filepath.Glob(filepath.Join(filepath.Dir(n.db), "backup", "config-*.db")); err != nil || len(kept) != 1 {
		t.Errorf("the tree of local mode is not kept: %v, %v", kept, err)
	}
	if status := n.ask("status"); !strings.Contains(status, "Name:             lab") || strings.Contains(status, "Membership:") {
		t.Errorf("not a member again:\n%s", status)
	}
	n.write("member", "again")

	n.restart("-l")
	if err := os.Remove(n.path("corosync.conf")); err != nil {
		t.Fatal(err)
	}
	n.restart()
	if n.exists("corosync.conf") || !n.exists("member") {
		t.Error("the node has not gone on alone with its tree")
	}
	n.write("alone", "x")
	n.ask("create", "solo", "--link0", loopback.Address(1).String())
	n.restart()
	if status := n.ask("status"); !strings.Contains(status, "Name:             solo") || !n.exists("alone") {
		t.Errorf("not the first of another cluster:\n%s", status)
	}
}

func TestHAResourcesAreIgnoredByANodeThatLeavesInLocalMode(t *testing.T) {
	checkEditOfLocalMode(t, "ha/resources.cfg", "vm: 100\n\tstate started\n", "vm: 100\n\tstate ignored\n")
}

func TestBackupJobsAreDisabledByANodeThatLeavesInLocalMode(t *testing.T) {
	const job = "prune: thin\n\tschedule daily\n\tstorage local\n"
	checkEditOfLocalMode(t, "jobs.cfg", job, job+"\tenabled 0\n")
}

func TestGitIsNotFollowedByANodeThatLeavesInLocalMode(t *testing.T) {
	checkEditOfLocalMode(t, "gitops.cfg", "mode: apply\nurl: /srv/git\n", "mode: plan\nurl: /srv/git\n")
}

// checkEditOfLocalMode expects local mode to edit a file, and that to last only if the node leaves its cluster.
func checkEditOfLocalMode(t *testing.T, file, original, edited string) {
	n := newNode(t)
	expect := func(when, want string) {
		t.Helper()
		if got, err := os.ReadFile(n.path(file)); err != nil || string(got) != want {
			t.Errorf("%s: got %q, %v, want %q", when, got, err, want)
		}
	}
	n.start()
	n.ask("updatecerts", "--silent", "--mount", n.dir, "--node", "n1")
	n.ask("create", "lab", "--link0", loopback.Address(1).String())
	n.ask("addnode", "n2", "--votes", "0", "--link0", loopback.Address(2).String())
	n.write(file, original)
	n.restart("-l")
	expect("in local mode", edited)
	n.restart()
	expect("back in the cluster", original)
	n.restart("-l")
	if err := os.Remove(n.path("corosync.conf")); err != nil {
		t.Fatal(err)
	}
	n.restart()
	expect("standalone", edited)
}

func TestAPreparedNodeLeavesTransactionsOn(t *testing.T) {
	n := newNode(t)
	n.start()
	n.ask("updatecerts", "--silent", "--mount", n.dir, "--node", "n1")
	n.ask("create", "lab", "--link0", loopback.Address(1).String())
	n.ask("addnode", "n2", "--votes", "0", "--link0", loopback.Address(2).String())
	err := pvefs.At(n.dir).Atomically(t.Context(), "", func(tree pvefs.Tree) error {
		return os.WriteFile(tree.Path("notes"), []byte("text\n"), 0o600)
	})
	if err != nil || !n.exists("notes") {
		t.Errorf("a transaction after pvecm addnode: got %v, want it committed", err)
	}
}
