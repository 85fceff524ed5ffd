package replica

import (
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format/view"
)

func TestAnInvalidJobDoesNotLetItsGuestStart(t *testing.T) {
	const asks, invalid = "waiting for cluster 'dr'", "correct the errors in"
	for content, want := range map[string]string{
		"guest: 100\n\tremote dr\n":                                asks,
		"guest: 100\n\tremote dr\n\tfuture 1\n":                    asks,
		"guest: 100\n\tremote dr\n\nguest: 101\n":                  asks,
		"guest: 100\n\tschedule */5\n":                             invalid,
		"guest: 100\n\tremot dr\n":                                 invalid,
		"guest: 100\nremote dr\n":                                  invalid,
		"gust: 100\n\tremote dr\n":                                 invalid,
		"guest 100\n\tremote dr\n":                                 invalid,
		"guest: 1OO\n\tremote dr\n":                                invalid,
		"guest: 100\n\tremote dr\n\tunreachable wiat\n":            invalid,
		"guest: 100\n\tremote dr\n\ttarget-vmid x\n":               invalid,
		"guest: 101\n\tremote dr\nguest 100\n\tremote elsewhere\n": invalid,
		"guest: 101\n\tschedule */5\n":                             "",
		"# guest: 100\n#\tremote dr\n":                             "",
	} {
		tree := fstest.MapFS{RemoteFile: {Data: []byte(content)}}
		if got := Clearances(t.TempDir()).WhyWait(view.New(tree), 100); got != "" {
			t.Errorf("%q: a guest without a standby waits: %s", content, got)
		}
		tree[PairPath(100)] = &fstest.MapFile{Data: []byte("{}")}
		if got := Clearances(t.TempDir()).WhyWait(view.New(tree), 100); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", content, got, want)
		}
	}
}

func TestAJobWithAnUnknownValueReplicatesAndDeletesNothing(t *testing.T) {
	local := parseJobs("local: 100-0\n\ttarget n2\n\tkeep future\n\nlocal: 101-0\n\ttarget n2\n\tmode future\n\tremove_job full\n")
	if len(local.All) != 2 || local.All[0].Keep != mostStates || local.All[1].Remove != "local" {
		t.Errorf("got %+v, want a job that keeps its states, and one that leaves its copy", local)
	}
	if remote := parseRemoteJobs("guest: 100\n\tremote dr\n\trate future\n"); remote.ByVMID[100].Cluster != "dr" {
		t.Errorf("got %+v, want the job", remote)
	}
}
