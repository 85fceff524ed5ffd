package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

func parse(t *testing.T, vmid uint32, content string) *guest.Config {
	t.Helper()
	c, problems := guest.Parse(layout.QEMU, vmid, content)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	return c
}

func TestTree(t *testing.T) {
	c := parse(t, 100, `parent: sb
[sa]
snaptime: 10
[sb]
#before the update
parent: sa
snaptime: 30
vmstate: local:s
[sc]
parent: sa
snaptime: 20
snapstate: delete
[lost]
parent: gone
snaptime: 5
[sx]
parent: sy
[sy]
parent: sx
`)
	var lines []string
	for _, s := range Tree(c) {
		lines = append(lines, strings.Repeat(" ", s.Depth)+s.Name+s.State)
	}
	want := []string{"sx", "sy", "lost", "sa", " scdelete", " sb", "  current"}
	if !slices.Equal(lines, want) {
		t.Errorf("tree %q, want %q", lines, want)
	}
}

// TestTreeOfALongChain would take minutes if each snapshot followed its parents to the root.
func TestTreeOfALongChain(t *testing.T) {
	const snapshots = 30_000
	text := "[s0]\nparent: s1\n[s1]\nparent: s0\n"
	var chain strings.Builder
	for i := 2; i < snapshots; i++ {
		fmt.Fprintf(&chain, "[s%d]\nparent: s%d\n", i, i-1)
	}
	tree := Tree(parse(t, 100, text+chain.String()))
	if len(tree) != snapshots+1 || tree[1].Depth != 0 || tree[snapshots-1].Depth != snapshots-2 {
		t.Errorf("got %d entries, want a circle of two roots with a chain of %d below the second", len(tree), snapshots-2)
	}
}

const disksVM = "memory: 512\nide2: none,media=cdrom\nscsi0: local:a\nscsi1: local:b\nvmgenid: 7079e97c-50e3-4079-afe7-23e67566b946\n"

func TestCreateRemovesWhatItMadeWhenAVolumeFails(t *testing.T) {
	w := newWorld(layout.QEMU, disksVM)
	w.running = true
	w.fails["snapshot local:b"] = errors.New("no space")
	s := w.snapshots()
	s.Warn = func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); strings.Contains(text, "no space") {
			t.Errorf("the warning %q repeats the task's error", text)
		}
	}
	err := s.Create(context.Background(), 100, "s1", true, "")
	if _, ok := errors.AsType[*UndoneError](err); !ok || err.Error() != "no space" {
		t.Errorf("error %v", err)
	}
	if w.content != disksVM {
		t.Errorf("file\n%s", w.content)
	}
	want := "feature save activate savevm-start snapshot local:a snapshot local:b savevm-end remove somestorage:state-volume delete local:a"
	if got := strings.Join(w.log, " "); got != want {
		t.Errorf("steps %s, want %s", got, want)
	}
}

func TestRunningGuestIsFrozenOnlyWithoutItsMemory(t *testing.T) {
	w := newWorld(layout.QEMU, disksVM)
	w.running = true
	if err := w.snapshots().Create(context.Background(), 100, "s1", false, "one"); err != nil {
		t.Fatal(err)
	}
	want := "feature activate freeze savevm-start snapshot local:a snapshot local:b savevm-end thaw"
	if got := strings.Join(w.log, " "); got != want {
		t.Errorf("steps %s, want %s", got, want)
	}
	if w.frozen {
		t.Error("the guest stays frozen")
	}
}

func TestCancelledCreationIsCleanedUp(t *testing.T) {
	w := newWorld(layout.LXC, "rootfs: local:a\n")
	ctx, cancel := context.WithCancel(context.Background())
	w.running = true
	cancel()
	w.fails["snapshot local:a"] = context.Canceled
	if err := w.snapshots().Create(ctx, 100, "s1", false, ""); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	if w.content != "rootfs: local:a\n" || w.frozen {
		t.Errorf("left behind\n%s", w.content)
	}
}

func TestRollbackKeepsUnusedVolumesAndUnknownLines(t *testing.T) {
	w := newWorld(layout.QEMU, "#kept\nnew-thing: kept\nmemory: 1024\nscsi0: local:a\nscsi1: local:c\nunused3: local:d\nvmgenid: 7079e97c-50e3-4079-afe7-23e67566b946\n\n[PENDING]\nmemory: 2048\n\n[s1]\nmachine: pc-i440fx-9.1\nmemory: 512\nrunningcpu: qemu64\nrunningmachine: pc-i440fx-9.0+pve0\nscsi0: local:a\nsnaptime: 1\nvmgenid: 7079e97c-50e3-4079-afe7-23e67566b946\nvmstate: local:state\n")
	if err := w.snapshots().Rollback(context.Background(), 100, "s1"); err != nil {
		t.Fatal(err)
	}
	main, _, _ := strings.Cut(w.content, "\n\n")
	lines := strings.Split(main, "\n")
	generation := lines[len(lines)-1]
	if len(generation) != len("vmgenid: 7079e97c-50e3-4079-afe7-23e67566b946") || strings.Contains(generation, "7079e97c") {
		t.Errorf("generation %q", generation)
	}
	want := "#kept\nmachine: pc-i440fx-9.1\nnew-thing: kept\nmemory: 512\nparent: s1\nscsi0: local:a\nunused0: local:c\nunused3: local:d"
	if got := strings.Join(lines[:len(lines)-1], "\n"); got != want {
		t.Errorf("main part\n%s\nwant\n%s", got, want)
	}
	if w.resumed != (guestkit.Hardware{Machine: "pc-i440fx-9.0+pve0", CPU: "qemu64"}) {
		t.Errorf("resumed as %+v", w.resumed)
	}
	if strings.Contains(w.content, "[PENDING]") {
		t.Error("pending changes survive")
	}
}

func TestRefusalsLeaveTheFileAsItWas(t *testing.T) {
	const content = "scsi0: local:a\n\n[s1]\nscsi0: local:a\nsnaptime: 1\n"
	ctx := context.Background()
	template := "scsi0: local:a\ntemplate: 1\n\n[s1]\nscsi0: local:a\nsnaptime: 1\n"
	tests := []struct {
		content, fails, want string
		run                  func(*Snapshots) error
	}{
		{content, "activate", "activate fails", func(s *Snapshots) error { return s.Delete(ctx, 100, "s1", false) }},
		{content, "", "snapshot 's2' does not exist", func(s *Snapshots) error { return s.Delete(ctx, 100, "s2", false) }},
		{content, "activate", "activate fails", func(s *Snapshots) error { return s.Rollback(ctx, 100, "s1") }},
		{content, "", "snapshot 's2' does not exist", func(s *Snapshots) error { return s.Rollback(ctx, 100, "s2") }},
		{content, "", "snapshot name 's1' already used", func(s *Snapshots) error { return s.Create(ctx, 100, "s1", false, "") }},
		{template, "", "you can't take a snapshot if it's a template", func(s *Snapshots) error { return s.Create(ctx, 100, "s2", false, "") }},
		{template, "", "you can't delete a snapshot if vm is a template", func(s *Snapshots) error { return s.Delete(ctx, 100, "s1", false) }},
		{template, "", "you can't rollback if vm is a template", func(s *Snapshots) error { return s.Rollback(ctx, 100, "s1") }},
	}
	for _, test := range tests {
		w := newWorld(layout.QEMU, test.content)
		if test.fails != "" {
			w.fails[test.fails] = errors.New(test.fails + " fails")
		}
		if err := test.run(w.snapshots()); err == nil || err.Error() != test.want {
			t.Errorf("error %v, want %s", err, test.want)
		}
		if w.content != test.content {
			t.Errorf("%s: file\n%s", test.want, w.content)
		}
	}
}

func TestDeleteListsVolumesThatNothingNamesAnyMore(t *testing.T) {
	w := newWorld(layout.QEMU, "parent: sb\nscsi0: local:a\n\n[sa]\nscsi0: local:a\nscsi1: local:old\nsnaptime: 1\n\n[sb]\nparent: sa\nscsi0: local:a\nsnaptime: 2\n")
	if err := w.snapshots().Delete(context.Background(), 100, "sa", false); err != nil {
		t.Fatal(err)
	}
	if want := "parent: sb\nscsi0: local:a\nunused0: local:old\n\n[sb]\nscsi0: local:a\nsnaptime: 2\n"; w.content != want {
		t.Errorf("file\n%s\nwant\n%s", w.content, want)
	}
}

func TestAHeldDiskIsRefusedBeforeAnyDiskChanges(t *testing.T) {
	const content = "scsi0: local:a\nscsi1: local:b\n\n[s1]\nscsi0: local:a\nscsi1: local:b\n"
	errHeld := errors.New("in use")
	rollback := func(s *Snapshots) error { return s.Rollback(t.Context(), 100, "s1") }
	for name, c := range map[string]struct {
		fails        string
		do           func(*Snapshots) error
		keepsRunning bool
	}{
		"rollback":               {"held local:b", rollback, true},
		"noticed after the stop": {"open local:b", rollback, false},
		"deletion":               {"held local:b", func(s *Snapshots) error { return s.Delete(t.Context(), 100, "s1", false) }, true},
	} {
		w := newWorld(layout.QEMU, content)
		w.running, w.fails[c.fails] = true, errHeld
		if err := c.do(w.snapshots()); !errors.Is(err, errHeld) {
			t.Errorf("%s: got %v, want %v", name, err, errHeld)
		}
		if w.content != content || w.running != c.keepsRunning || len(w.rolledBack)+len(w.deleted) > 0 {
			t.Errorf("%s: took the steps %q, and left\n%s", name, w.log, w.content)
		}
	}
}
