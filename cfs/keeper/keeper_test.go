package keeper

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// A node is a tree with a keeper and a clock that only the test moves.
type node struct {
	*Keeper
	t       *testing.T
	now     time.Time
	applied func() // is called after each command
}

func newNode(t *testing.T, files ...string) *node {
	n := &node{t: t, now: time.Unix(1e9, 0), applied: func() {}}
	c := Config{Tree: tree.New(), Log: slog.New(slog.DiscardHandler), Report: func(string) {}, Now: func() time.Time { return n.now },
		Propose:    func(c *command.Command) error { _, err := n.apply(c); return err },
		Past:       func(string) iter.Seq[string] { return slices.Values([]string{}) },
		IsUpgraded: func() bool { return true },
		IsMember:   func(node string) bool { return node == "n1" }}
	n.Keeper = &Keeper{Config: c}
	for pair := range slices.Chunk(files, 2) { // as an earlier release has left them
		n.must(n.put(pair[0], pair[1]))
	}
	n.Keeper = New(c)
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) apply(c *command.Command) (tree.Result, error) {
	c.Time = n.now.Unix()
	x := n.Tree.Begin()
	r, _ := x.Apply(n.Tree.Index()+1, c)
	x.Publish()
	n.applied()
	return r, r.Err
}

func (n *node) commit(c *command.Command) {
	n.t.Helper()
	_, err := n.Commit(c, func() (tree.Result, error) { return n.apply(c) })
	n.must(err)
}

func (n *node) save(path, content string) {
	n.t.Helper()
	n.commit(&command.Command{Op: command.Write, Path: path, Data: []byte(content)})
}

func (n *node) remove(paths ...string) {
	n.t.Helper()
	for _, path := range paths {
		n.commit(&command.Command{Op: command.Remove, Path: path})
	}
}

func (n *node) wait(d time.Duration) {
	n.now = n.now.Add(d)
	n.Sweep()
}

func (n *node) want(when, path, want string) {
	n.t.Helper()
	if got := n.read(path); got != want {
		n.t.Errorf("%s: %s holds %q, want %q", when, path, got, want)
	}
}

func (n *node) grants() int {
	r, err := kept.ParseRecords([]byte(n.read(kept.AccessFile)))
	n.must(err)
	return len(r.Apply(n.read(user.File)).Config.Grants())
}

const (
	oldAnn  = "user:ann@pve:1:0:Ann:\n"
	newAnn  = "user:ann@pve:1:0:Anna:\n"
	admin   = "acl:1:/:ann@pve:Administrator:\n"
	hash    = "ann:$5$salt$old:\n"
	factors = `{"users":{"ann@pve":{"totp":[{"id":"a"}]}}}`
)

func TestThereIsNoMomentWithTooManyRights(t *testing.T) {
	n := newNode(t, user.File, oldAnn+admin, user.ShadowFile, hash, user.FactorFile, factors)
	n.applied = func() {
		users := n.read(user.File)
		if strings.Contains(users, oldAnn) && n.read(user.FactorFile) != factors {
			t.Errorf("the old user exists without her second factor: %s", n.read(user.FactorFile))
		}
		if strings.Contains(users, newAnn) && (n.read(user.ShadowFile) != "" || n.grants() > 0) {
			t.Errorf("the new user has the hashes %q and %d grants", n.read(user.ShadowFile), n.grants())
		}
	}
	n.save(user.File, admin)
	n.save(user.File, oldAnn+admin)
	n.want("undone", user.ShadowFile, hash)

	// The node dies right after the deletion is committed, and leaves the secrets where they are.
	c := &command.Command{Op: command.Write, Path: user.File, Data: []byte(admin)}
	_, _ = n.Commit(c, func() (tree.Result, error) { r, _ := n.apply(c); return r, errors.New("killed") })
	n.want("killed", user.ShadowFile, hash)
	n.save(user.File, newAnn+admin)
	n.save(user.File, "")
	n.save(user.File, newAnn+admin) // emptying and undoing confirms nothing
}

func TestASaveThatFailsDeletesNothing(t *testing.T) {
	n := newNode(t, user.File, oldAnn+admin, user.ShadowFile, hash)
	c := &command.Command{Op: command.Write, Path: user.File, Data: []byte(admin)}
	_, _ = n.Commit(c, func() (tree.Result, error) { return tree.Result{}, errors.New("no quorum") })
	n.save(user.File, newAnn+admin) // the same user with another first name
	if n.want("edited", user.ShadowFile, hash); n.grants() != 1 {
		t.Errorf("%d grants, want 1", n.grants())
	}
}

func TestARemovedFileDeletesItsUsersAfterAWhile(t *testing.T) {
	for _, c := range []struct {
		after         time.Duration
		content, want string
	}{{kept.Grace / 2, newAnn, hash}, {2 * kept.Grace, newAnn, ""}, {time.Hour, oldAnn, hash}} {
		n := newNode(t, user.File, oldAnn, user.ShadowFile, hash)
		n.remove(user.File)
		n.wait(c.after)
		n.save(user.File, c.content)
		n.want(fmt.Sprintf("%q after %v", c.content, c.after), user.ShadowFile, c.want)
	}
}

func TestLeftoversOfAnEarlierReleaseAreNotInherited(t *testing.T) {
	n := newNode(t, user.File, admin, user.ShadowFile, hash)
	n.save(user.File, newAnn+admin)
	if n.want("added", user.ShadowFile, ""); n.grants() != 0 {
		t.Errorf("%d grants, want none", n.grants())
	}
}

func TestRecordsExpireAndFit(t *testing.T) {
	var many strings.Builder
	for i := range 12000 {
		fmt.Fprintf(&many, "user:u%d@ldap:1:0:\n", i)
	}
	n := newNode(t, user.File, many.String()+oldAnn+admin, user.ShadowFile, hash)
	n.save(user.File, admin)
	if size := len(n.read(kept.AccessFile)); size > layout.MaxFile || size < layout.MaxFile/2 {
		t.Errorf("the records take %d bytes, want a file that is almost full", size)
	}
	n.wait(undoLife)
	n.save(user.File, newAnn+admin)
	if records := n.read(kept.AccessFile); len(records) > 500 || strings.Contains(records, "$5$") || n.grants() != 0 {
		t.Errorf("%d grants, and the records are %.500s; want none, and only the leftover entry", n.grants(), records)
	}
}

func TestKeysComeBackUnlessTheyAreReplaced(t *testing.T) {
	const ca, caKey, auth, own, stranger = "pve-root-ca.pem", "priv/pve-root-ca.key", "authkey.pub", "nodes/n1/pve-ssl.key", "nodes/n9/pve-ssl.key"
	n := newNode(t, ca, "old", caKey, "old", auth, "old", own, "old", stranger, "old")
	n.remove(auth, ca, caKey, own, stranger)
	n.wait(keyDelay)
	for path, want := range map[string]string{ca: "old", caKey: "old", auth: "old", own: "old", stranger: ""} {
		n.want("all removed", path, want)
	}
	n.save("priv/authkey.key", "old")
	n.remove("priv/authkey.key")
	n.wait(keyDelay)
	n.want("only the ticket key removed", "priv/authkey.key", "")
	n.save("priv/authkey.key", "new")

	n.remove(ca, caKey)
	n.wait(time.Minute)
	n.want("only the CA removed", ca, "")
	n.save(caKey, "new")
	n.save(ca, "new")
	n.wait(time.Hour)
	n.want("a new CA", ca, "new")
	n.want("a new CA", kept.Removed.Path(caKey), "")
}

func TestDefinitionsAreKeptWhileTheyAreMissing(t *testing.T) {
	const whole = "[ALIASES]\nnear 10.0.0.1\nunused 10.0.0.2\n[IPSET bad]\nnear\n[group strict]\nIN DROP -source +bad\n"
	const vanished = "[ALIASES]\nnear 10.0.0.1\n[IPSET bad]\nnear\n[group strict]\nIN DROP -source +bad\n"
	path := kept.Vanished.Path(layout.ClusterFirewall)
	n := newNode(t, layout.ClusterFirewall, whole, "firewall/100.fw", "[RULES]\nGROUP Strict\n")
	n.save(layout.ClusterFirewall, "[OPTIONS]\n")
	n.want("deleted", path, vanished)
	n.remove("firewall/100.fw", layout.ClusterFirewall)
	n.wait(time.Hour)
	n.want("files removed", path, vanished)
	n.save(layout.ClusterFirewall, whole)
	n.want("put back", path, "")
}
