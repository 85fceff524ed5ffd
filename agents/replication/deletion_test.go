package replication

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/replication/volumes"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/fixtures/guestlist"
)

func TestARunDeletesOnlyTheCopyOfADiskThatIsGone(t *testing.T) {
	c := newCluster(t)
	c.run('a', disk0, disk1)
	c.run('b', disk0)
	if got := c.letters(disk0, disk1); got != "b-" {
		t.Errorf("the volumes hold %q, want b-", got)
	}
}

func TestAMigrationDeletesOnlyACopyThatAJobKeptUpToDate(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*cluster)
		kept    string
	}{
		"with its job":     {func(*cluster) {}, ""},
		"job removed":      {func(c *cluster) { c.save(replica.File, "") }, "aa"},
		"of a removed job": {func(c *cluster) { c.save(replica.File, "local: 100-1\n\ttarget n2\n") }, "aa"},
		"diverged": {func(c *cluster) {
			c.change(func(r *replica.Record) { own := r.Copies["n2"]; own.Diverged = true; r.Copies["n2"] = own })
		}, "aa"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.run('a', disk0, disk1)
			test.prepare(c)
			c.change(func(r *replica.Record) { r.Departure = &replica.Departure{To: "n2"} })
			const arrived = "disks:100/vm-100-disk-2.raw"
			c.putGuest("n2", "scsi0: "+arrived+"\n")
			c.must(replica.HandOver(t.Context(), c.node.Tree, 100, "n1", "n2", map[string]bool{arrived: true}))
			c.expectKept(test.kept)
			if got := c.letters(disk0, disk1); test.kept == "" && got != "--" {
				t.Errorf("the superseded copy holds %q, want it deleted", got)
			}
		})
	}
}

// The agent may have planned to forget the guest while that was in the trash.
func TestOnlyAGuestThatIsStillGoneIsForgotten(t *testing.T) {
	c := newCluster(t)
	c.run('a', disk0)
	forget := func() (hasRecord, hasStore bool) {
		c.must(c.node.perform(t.Context(), Action{Verb: ForgetGuest, Guest: layout.Guest{VMID: 100}}))
		_, err := os.Stat(string(c.node.store(100)))
		return c.record().Node != "", err == nil
	}
	if hasRecord, hasStore := forget(); !hasRecord || !hasStore {
		t.Errorf("a guest that exists has its record: %t, its store: %t; want both", hasRecord, hasStore)
	}
	c.must(os.Remove(c.node.Tree.Path("nodes/n1/qemu-server/100.conf")))
	guestlist.Write(c, c.node.Tree)
	if hasRecord, hasStore := forget(); hasRecord || hasStore {
		t.Errorf("a deleted guest has its record: %t, its store: %t; want neither", hasRecord, hasStore)
	}
}

func TestATakeoverDeletesNothing(t *testing.T) {
	t.Run("incomplete copy", func(t *testing.T) {
		c := newCluster(t)
		c.send('a', disk0, disk1)
		c.putGuest("n2", "scsi0: "+disk0+"\nscsi1: "+disk1+"\n")
		for range 2 {
			if err := c.keeper().takeOver(t.Context(), false); err == nil || !strings.Contains(err.Error(), "no complete copy") {
				t.Fatalf("got %v, want the start refused", err)
			}
		}
		c.expectKept("aa")
	})
	t.Run("configuration without disks", func(t *testing.T) {
		c := newCluster(t)
		c.run('a', disk0, disk1)
		c.putGuest("n2", "memory: 64\n")
		c.must(c.keeper().takeOver(t.Context(), false))
		c.expectKept("aa")
	})
	t.Run("disk of an interrupted run", func(t *testing.T) {
		c := newCluster(t)
		c.run('a', disk0)
		c.send('b', disk0, disk1)
		c.putGuest("n2", "scsi0: "+disk0+"\nscsi1: "+disk1+"\n")
		c.must(c.keeper().takeOver(t.Context(), false))
		c.expectKept("b")
	})
	t.Run("storage not defined", func(t *testing.T) {
		c := newCluster(t)
		c.run('a', disk0, disk1)
		c.save("storage.cfg", "")
		c.putGuest("n2", "scsi0: "+disk0+"\n")
		if err := c.keeper().takeOver(t.Context(), false); err == nil || !c.record().Copies["n2"].IsComplete() {
			t.Errorf("got %v and %+v, want an error and the copy", err, c.record())
		}
	})
}

func TestATakeoverProtectsAllThatIsNewer(t *testing.T) {
	c := newCluster(t)
	c.run('a', disk0, disk1)
	c.change(func(r *replica.Record) {
		disks := r.Copies["n2"].Disks
		r.Copies["older"], r.Copies["newer"] = replica.Copy{Time: 1, Disks: disks}, replica.Copy{Time: 5000, Disks: disks}
	})
	c.putGuest("n2", "scsi0: "+disk0+"\n") // an editor has removed scsi1 since the run
	c.must(c.keeper().takeOver(t.Context(), false))
	r := c.record()
	if !r.Copies["n1"].Diverged || !r.Copies["newer"].Diverged || r.Copies["older"].Diverged || !slices.Equal(r.Kept["n1"], []string{disk1}) {
		t.Errorf("got %+v, want n1 and the newer copy diverged, and scsi1 kept on n1", r)
	}
}

func TestAVolumeThatTheJobHasNotCreatedIsLeftAlone(t *testing.T) {
	for name, finish := range map[string]func(*cluster){
		"run":   func(c *cluster) { c.run('b', disk0, disk1) },
		"purge": func(c *cluster) { c.must(c.session().purge(c.Context())) },
	} {
		t.Run(name+" after the copy was replaced", func(t *testing.T) {
			c := newCluster(t)
			c.run('a', disk0, disk1)
			if volumes.Identity(t.Context(), c.node.Catalog, disk0) == "" {
				t.Skip("the file system does not record when a file was created")
			}
			c.must(os.WriteFile(c.path(disk0)+".new", []byte(strings.Repeat("x", diskSize)), 0o600))
			c.must(os.Rename(c.path(disk0)+".new", c.path(disk0)))
			if finish(c); c.letters(disk0) != "x" {
				t.Errorf("the volume holds %q, want x", c.letters(disk0))
			}
		})
		t.Run(name+" after a name was claimed in vain", func(t *testing.T) {
			c := newCluster(t)
			c.run('a', disk1)
			s := c.session()
			c.must(s.claim(t.Context(), "scsi0", disk0))
			s.tidy(t.Context())
			c.must(os.WriteFile(c.path(disk0), []byte(strings.Repeat("x", diskSize)), 0o600))
			if finish(c); c.letters(disk0) != "x" {
				t.Errorf("the volume holds %q, want x", c.letters(disk0))
			}
		})
	}
}

// source returns the source of a removal on n2, whose guest has a copy on n3. No node answers.
func (c *cluster) source(id string) *source {
	c.putGuest("n2", "scsi0: "+disk0+"\n")
	c.change(func(r *replica.Record) {
		r.Node, r.Copies["n3"] = "n2", replica.Copy{Job: "100-0", Time: 1, Disks: map[string]replica.Disk{"scsi0": {Volume: disk0, Source: disk0}}}
	})
	s := &source{node: c.node, guest: c.keeper().guest, say: c.Logf, job: Job{Job: replica.Job{ID: id, VMID: 100, Target: "n3", Remove: "full"}}}
	var err error
	s.config, err = s.guest.Load(c.Context(), 100)
	c.must(err)
	return s
}

func TestARemovalDeletesNeitherAnotherJobsCopyNorTheLastOne(t *testing.T) {
	c := newCluster(t)
	if err := c.source("100-1").Purge(t.Context()); err != nil {
		t.Errorf("the copy of another job: got %v, want the target left alone", err)
	}
	if err := c.source("100-0").Purge(t.Context()); err == nil || !strings.Contains(err.Error(), "may be the only one left") {
		t.Errorf("the guest has lost its disk: got %v, want a refusal", err)
	}
}

func TestAStrandedDriveOutlivesTheJob(t *testing.T) {
	c := newCluster(t)
	c.run('a', disk0)
	c.change(func(r *replica.Record) {
		own := r.Copies["n2"]
		own.Home.Stranded = map[string]replica.Disk{"scsi1": {Volume: disk1, Line: disk1 + ",replicate=0"}}
		r.Copies["n2"] = own
		r.Keep("n2", disk1)
	})
	c.must(c.session().purge(t.Context()))
	if got := c.record().Stranded("n2"); got["scsi1"].Volume != disk1 || c.letters(disk0) != "-" {
		t.Errorf("got the stranded drives %v and the copy %q, want scsi1 and no copy", got, c.letters(disk0))
	}
}

func TestADiskOnAnUndefinedStorageFailsTheRun(t *testing.T) {
	s := newCluster(t).source("100-0")
	config := &guest.Config{Kind: layout.QEMU, Main: s.config.Main}
	config.Main.Set("scsi1", "gone:100/vm-100-disk-1.raw")
	if _, err := s.choose(config); err == nil || !strings.Contains(err.Error(), "storage 'gone' does not exist") {
		t.Errorf("got %v, want the storage named", err)
	}
}

func TestARestartOfTheFileSystemLosesNothing(t *testing.T) {
	c := newCluster(t)
	c.keep = 1
	c.run('a', disk0)
	c.run('b', disk0)
	s, next := c.send('c', disk0)
	c.must(s.seal(c.Context(), next.State))
	c.change(func(r *replica.Record) { // the commit, after which the agent dies
		next.Older = r.Copies["n2"].Older
		r.Copies["n2"] = next
	})
	away := filepath.Join(t.TempDir(), "tree")
	c.must(errors.Join(os.Rename(c.node.Tree.Dir(), away), os.Mkdir(c.node.Tree.Dir(), 0o755)))
	for name, err := range map[string]error{
		"settle": c.keeper().settle(c.Context()), "apply": c.keeper().apply(c.Context()), "prune": c.keeper().pruneUndoLogs(),
		"mark stale": replica.MarkStale(c.Context(), c.node.Tree, 100, "n1"),
	} {
		if err == nil {
			t.Errorf("%s has succeeded without the tree", name)
		}
	}
	c.must(errors.Join(os.Remove(c.node.Tree.Dir()), os.Rename(away, c.node.Tree.Dir()), c.keeper().settle(c.Context())))
	if got := c.letters(disk0); got != "c" || c.undoLogs() != 1 {
		t.Errorf("the copy holds %q with %d undo logs, want c with 1", got, c.undoLogs())
	}
}

func TestATruncatedDiskDoesNotReplaceItsCopy(t *testing.T) {
	for options, isRefused := range map[string]bool{"": true, ",size=256K": true, ",size=64K": false} {
		from, to := newCluster(t), newCluster(t)
		from.send('a', disk0) // which only creates the volume
		to.run('a', disk0)
		from.must(os.Truncate(from.path(disk0), replica.BlockSize))
		drive, err := guest.ParseVolume(layout.QEMU, "scsi0", disk0+options)
		v := &volume{drive: drive, size: replica.BlockSize}
		from.must(errors.Join(err, (&source{guest: from.keeper().guest}).checkSize(t.Context(), v)))
		offer := protocol.Offer{Key: "scsi0", Volume: disk0, Storage: "disks", File: "vm-100-disk-0.raw", Format: "raw", Size: v.size, UnexplainedSize: v.unexplainedSize}
		if _, err := to.session().prepare(t.Context(), []protocol.Offer{offer}, false); (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "has shrunk") {
			t.Errorf("with the options %q: got %v, want a refusal: %t", options, err, isRefused)
		}
	}
}

func TestTheCopyOfADiskThatHasShrunkIsKept(t *testing.T) {
	c := newCluster(t)
	c.run('a', disk0)
	s := c.session()
	placed, err := s.prepare(t.Context(), []protocol.Offer{{Key: "scsi0", Volume: disk0, Storage: "disks", File: "vm-100-disk-0.raw", Format: "raw", Size: replica.BlockSize}}, false)
	c.must(err)
	c.must(s.commit(t.Context(), replica.Copy{Time: 2000, State: "next", Disks: map[string]replica.Disk{"scsi0": {Volume: placed["scsi0"].Volume, Source: disk0}}}, 0))
	c.expectKept("a")
}

// The node n2 of one cluster plays the source, and its record goes to the other.
func TestTheLastCopyOfALostOrTruncatedDiskIsKept(t *testing.T) {
	for name, test := range map[string]struct {
		damage func(*cluster)
		then   []string // the volumes of the next run
		want   string
	}{
		"intact, deleted":      {func(*cluster) {}, []string{disk0}, ""},
		"lost, deleted":        {func(c *cluster) { c.must(os.Remove(c.path(disk1))) }, []string{disk0}, "a"},
		"lost, made anew":      {func(c *cluster) { c.must(os.Remove(c.path(disk1))) }, []string{disk0, disk1}, "a"},
		"truncated, and grown": {func(c *cluster) { c.must(os.Truncate(c.path(disk1), 4096)) }, []string{disk0, disk1}, "a"},
		"lost, and its name used before a check": {func(c *cluster) {
			c.must(os.Remove(c.path(disk1)))
			_, err := c.node.Catalog.Alloc(c.Context(), "disks", storage.Request{VMID: 100, Format: "raw", Bytes: diskSize})
			c.must(err)
		}, []string{disk0, disk1}, "a"},
		"truncated, and grown by a task before a check": {func(c *cluster) {
			c.must(os.Truncate(c.path(disk1), 4096))
			release, err := c.keeper().guest.TakeVolumes(c.Context())
			c.must(errors.Join(err, os.Truncate(c.path(disk1), diskSize)))
			release()
		}, []string{disk0, disk1}, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			from, to := newCluster(t), newCluster(t)
			from.send('a', disk0, disk1) // which only creates the volumes
			to.run('a', disk0, disk1)
			from.putGuest("n2", "scsi0: "+disk0+"\nscsi1: "+disk1+"\n")
			from.save(replica.File, "local: 100-0\n\ttarget n3\n")
			from.change(func(r *replica.Record) {
				r.Node, r.Copies = "n2", map[string]replica.Copy{"n3": to.record().Copies["n2"]}
			})
			test.damage(from)
			from.checkSources()
			if _, err := os.Stat(from.node.Tree.Path(requestPath("100-0"))); err != nil && name == "lost, deleted" {
				t.Errorf("the check has not asked for a run: %v", err)
			}
			to.change(func(r *replica.Record) { r.Copies["n2"] = from.record().Copies["n3"] })
			to.run('b', test.then...)
			to.expectKept(test.want)
		})
	}
}

func (c *cluster) checkSources() {
	w, err := readWanted(view.Of(c.node.Tree), "n2")
	c.must(errors.Join(err, c.node.checkSources(c.Context(), w)))
}

func TestACopyWithoutAJobIsNotInSync(t *testing.T) {
	for jobs, want := range map[string]string{"local: 100-0\n\ttarget n3\n\tmode sync\n": "n3", "": ""} {
		c := newCluster(t)
		c.source("100-0")
		c.save(replica.File, jobs)
		c.change(func(r *replica.Record) {
			r.Copies["n3"] = replica.Copy{Time: 1, InSync: true, Disks: r.Copies["n3"].Disks}
		})
		if c.checkSources(); c.record().InSync() != want {
			t.Errorf("with the jobs %q: the copy in sync is on %q, want %q", jobs, c.record().InSync(), want)
		}
	}
}
