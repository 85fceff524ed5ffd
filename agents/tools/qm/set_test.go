package qm

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"etcpve/cfs/layout"
)

// say writes what the agent of VM 101, which runs, says of a text of its file.
func (p Node) say(t *testing.T, text, more string) {
	t.Helper()
	path := p.Tree.Path(".status/nodes/n1/qemu-server/101.conf")
	must(t, os.WriteFile(path, []byte("state: pending\ndigest: "+layout.Digest(text)+"\n"+more), 0o644))
}

// TestSetFailsWithWhatTheAgentCouldNotDo waits for the agent, and passes on what
// concerns the settings of the command.
func TestSetFailsWithWhatTheAgentCouldNotDo(t *testing.T) {
	p := newPlace(t)
	const errors = "error: nodes/n1/qemu-server/101.conf:3: name: not today\nerror: nodes/n1/qemu-server/101.conf:1: cores: never\n"
	p.say(t, "cores: 2\nlock: backup\nname: web\n", errors)
	const hint = "hint: the change is saved and pending: remove the cause, or take it back with 'qm set 101 --revert name'\n"
	if got, want := p.qm(t, "set 101 --skiplock --name web"), "update VM 101: -name web\nnodes/n1/qemu-server/101.conf:3: name: not today\n"+hint+"255"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	p.say(t, "cores: 2\nlock: backup\nname: web\ntags: a\n", errors)
	if got, want := p.qm(t, "set 101 --skiplock --tags A"), "update VM 101: -tags A\n0"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestWhatWaitsIsShownAndTakenBack has changes that a running VM does not have yet,
// however they came into the file.
func TestWhatWaitsIsShownAndTakenBack(t *testing.T) {
	p := newPlace(t)
	conf := "nodes/n1/qemu-server/101.conf"
	const text = "cores: 2\nsata1: none,media=cdrom\n"
	must(t, p.Tree.Save(conf, []byte(text)))
	p.say(t, text, "current: cores: 1\ncurrent: machine: q35\npending: cores: needs restart\npending: machine: needs restart\npending: sata1: needs restart\n")
	for _, c := range [][2]string{
		{"pending 101", "cur cores: 1\nnew cores: 2\ndel machine: q35\nnew sata1: none,media=cdrom\n0"},
		{"config 101 --current", "cores: 1\nmachine: q35\n0"},
		{"config 101", "cores: 2\nsata1: none,media=cdrom\n0"},
		{"config 101 --current --snapshot aa", "400 Parameter verification failed.\ncurrent: cannot use 'snapshot' parameter with 'current'\nqm config <vmid> [OPTIONS]\n255"},
	} {
		if got := p.qm(t, c[0]); got != c[1] {
			t.Errorf("qm %s: %q, want %q", c[0], got, c[1])
		}
	}
	const reverted = "cores: 1\nmachine: q35\nsata1: none,media=cdrom\n"
	p.say(t, reverted, "current: cores: 1\ncurrent: machine: q35\npending: cores: needs restart\npending: machine: needs restart\n")
	if got := p.qm(t, "set 101 --revert cores,machine"); got != "update VM 101: -revert cores,machine\n0" {
		t.Error(got)
	}
	if got, err := os.ReadFile(p.Tree.Path(conf)); string(got) != reverted || err != nil {
		t.Errorf("%q, %v; want %q", got, err, reverted)
	}
}

// TestNoSetIsLost sets keys of one VM at the same time, some by the tool itself and
// some by tasks, while somebody edits the file.
func TestNoSetIsLost(t *testing.T) {
	p := newPlace(t)
	path := "nodes/n1/qemu-server/100.conf"
	for round := range 10 {
		var all sync.WaitGroup
		want := []string{fmt.Sprint("cores: ", round%8+1), fmt.Sprint("name: n", round), fmt.Sprint("memory: ", 512+round), []string{"ostype: l26", "ostype: other"}[round%2]}
		for _, w := range want {
			key, value, _ := strings.Cut(w, ": ")
			all.Go(func() {
				if got := p.qm(t, "set 100 --"+key+" "+value); !strings.HasSuffix(got, "0") {
					t.Error(got)
				}
			})
		}
		all.Go(func() {
			err := p.Tree.Edit(t.Context(), path, func(text string) (string, error) {
				return strings.Replace(text, "bogus: 1", "bogus: 11", 1), nil
			})
			if err != nil {
				t.Error(err)
			}
		})
		all.Wait()
		text, err := os.ReadFile(p.Tree.Path(path))
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range append(want, "bogus: "+strings.Repeat("1", round+2)) {
			if !strings.Contains("\n"+string(text), "\n"+w+"\n") {
				t.Errorf("round %d: %s is lost:\n%s", round, w, text)
			}
		}
	}
}
