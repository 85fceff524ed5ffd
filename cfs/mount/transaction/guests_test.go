package transaction

import (
	"strings"
	"testing"
	"time"

	"etcpve/cfs/command"
	"etcpve/cfs/format/holding"
	"etcpve/cfs/format/rules/trash"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

const vm = "nodes/n1/qemu-server/100.conf"

type files = map[string]string

// A cluster is a store on a tree without rules, with a clock that only the test moves.
type cluster struct {
	*Store
	t        *testing.T
	now      time.Time
	warnings []string

	requester string // of the unconfirmed transaction
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, now: time.Unix(1e9, 0)}
	c.Store = newTestStore(&c.now, &c.warnings)
	c.Syntax = func(_, _ string, _ []byte) []text.Error { return nil }
	c.Rules = func(stage *tree.Stage) Rules {
		return Rules{
			Apply:     func(step *command.Command) error { return stage.Try(*step).Err },
			Trash:     func(Caller) trash.Bin { return trash.Bin{View: view.New(stage.Tree.FS())} },
			Committed: func() {},
		}
	}
	c.Propose = func(batch *command.Command) (tree.Result, error) {
		x := c.Tree.Begin()
		r, _ := x.Apply(c.Tree.Index()+1, batch)
		x.Publish()
		return r, r.Err
	}
	return c
}

func (c *cluster) read(path string) string { return string(contentOf(c.Tree.Lookup(path))) }

// save commits files, of which an empty one is removed, and returns its edits.
func (c *cluster) save(all files) (edits []edit) {
	c.t.Helper()
	for path, content := range all {
		e := edit{Path: path, Old: contentOf(c.Tree.Lookup(path))}
		if content != "" {
			e.New = []byte(content)
		}
		edits = append(edits, e)
	}
	if _, err := c.propose(Caller{Node: "n1"}, func(s *staging) error { return s.apply(edits) }); err != nil {
		c.t.Fatal(err)
	}
	return edits
}

// saveUnconfirmed is save with a confirmation time of a minute. The VM has the identity "first".
func (c *cluster) saveUnconfirmed(all files) {
	c.t.Helper()
	edits := c.save(all)
	h := header{Format: recordFormat, Node: "n1", Timeout: time.Minute, Deadline: c.now.Add(time.Minute), Guests: map[uint32]string{100: "first"}, Requester: c.requester}
	c.save(files{"priv/inventory/100": `{"identity":{"guest":"first"}}`, pendingPrefix + "a": string(must(encodeRecord(h, edits)))})
}

// passDeadline returns what the rollback adds to the cluster log.
func (c *cluster) passDeadline() string {
	c.t.Helper()
	c.now = c.now.Add(time.Minute)
	if c.rollBackDue(); c.IsPending("a") {
		c.t.Fatalf("the transaction is still pending: %q", c.warnings)
	}
	return strings.Join(c.warnings, "\n")
}

func TestTheDeadlineSparesANewGuestThatIsInUse(t *testing.T) {
	const (
		created = "memory: 32\nnet0: virtio\nscsi0: sa:8\n"
		filled  = "memory: 32\nmeta: ctime=1\nnet0: virtio=BC:24:11:00:00:01\nscsi0: sa:100/vm-100-disk-0.raw,size=8G\n"
	)
	running := files{holding.Path(100): string(holding.Record{Node: "n1", Kind: layout.QEMU, State: holding.Running}.Format(nil))}
	for name, c := range map[string]struct {
		committed, later files
		stays            bool
	}{
		"filled in by agents":   {files{vm: created}, files{vm: filled}, false},
		"cloned by agents":      {files{vm: "clone-from: 900\n"}, files{vm: filled}, false},
		"started by the commit": {files{vm: created, "power/100": "running\n"}, running, false},
		"started by its HA":     {files{vm: created, "ha/resources.cfg": "vm: 100\n"}, running, false},
		"started since":         {files{vm: created, "power/100": "stopped\n"}, running, true},
		"given another disk":    {files{vm: created}, files{vm: filled + "scsi1: sa:100/vm-100-disk-1.raw\n"}, true},
		"given more memory":     {files{vm: created}, files{vm: strings.Replace(filled, "32", "64", 1)}, true},
		"given a snapshot":      {files{vm: created}, files{vm: filled + "\n[one]\nsnaptime: 1\n"}, true},
	} {
		cluster := newCluster(t)
		cluster.saveUnconfirmed(c.committed)
		cluster.save(c.later)
		log := cluster.passDeadline()
		if stays := cluster.read(vm) != ""; stays != c.stays || strings.Contains(log, "changed or started since") != c.stays {
			t.Errorf("%s: the guest stays: %t, want %t; the log has %q", name, stays, c.stays, log)
		}
	}
}

func TestARollbackNamesTheGuestThatLosesItsStorage(t *testing.T) {
	const storages = "dir: sa\n\tpath /a\n\tcontent images\n"
	c := newCluster(t)
	c.save(files{"storage.cfg": storages, vm: "scsi0: sa:100/vm-100-disk-0.raw\n"})
	c.saveUnconfirmed(files{"storage.cfg": storages + "\ndir: sb\n\tpath /b\n\tcontent images\n"})
	c.save(files{vm: "scsi0: sb:100/vm-100-disk-0.raw\n"})
	if log, want := c.passDeadline(), "has broken a reference: "+vm+":1: scsi0: storage 'sb'"; !strings.Contains(log, want) {
		t.Errorf("the log has %q, want %q", log, want)
	}
}

func TestARollbackDoesNotAttachADiskTwice(t *testing.T) {
	const disk, moved = "sa:100/vm-100-disk-0.raw", "sb:100/vm-100-disk-0.raw"
	for _, later := range []string{"memory: 32\nvirtio0: " + disk + "\n", "memory: 32\nunused0: " + disk + "\nvirtio0: " + moved + "\n"} {
		c := newCluster(t)
		c.save(files{vm: "memory: 32\nscsi0: " + disk + "\n"})
		c.saveUnconfirmed(files{vm: "memory: 32\n"})
		c.save(files{vm: later, "priv/inventory/100": `{"identity":{"guest":"first"},"replaced":{"` + disk + `":"` + moved + `"}}`})
		if log := c.passDeadline(); c.read(vm) != later || !strings.Contains(log, "a later change of 'scsi0' was kept") {
			t.Errorf("got %q and the log %q, want %q and a line about scsi0", c.read(vm), log, later)
		}
	}
}
