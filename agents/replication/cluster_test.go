package replication

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/job"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/replication/protocol"
	"etcpve/agents/storage"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins"
)

// A cluster is a plain tree, and the directory storage "disks" of the node n2. The test plays the part
// of the other nodes. VM 100 begins on n1.
type cluster struct {
	*testing.T
	node  Node
	disks string
	runs  int64
	keep  int
}

const (
	disk0, disk1 = "disks:100/vm-100-disk-0.raw", "disks:100/vm-100-disk-1.raw"
	diskSize     = 4 * replica.BlockSize
)

type stoppedGuest struct{ job.Driver }

func (stoppedGuest) Running(context.Context, uint32) (bool, error) { return false, nil }

func newCluster(t *testing.T) *cluster {
	tree := pvefs.At(t.TempDir())
	if err := os.WriteFile(tree.Path(".members"), []byte(`{"nodename":"n2","nodelist":{"n1":{},"n2":{"online":1},"n3":{}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	c := newClusterIn(t, tree)
	guestlist.Write(t, tree)
	return c
}

// newClusterIn is newCluster in a given tree, such as a mount.
func newClusterIn(t *testing.T, tree pvefs.Tree) *cluster {
	catalog := storage.Catalog{Tree: tree, Node: "n2", Run: host.System{}, Plugins: plugins.Storage(host.System{}, tree), Locks: t.TempDir()}
	files := conf.Files{Tree: tree, Node: "n2", Kind: layout.QEMU}
	c := &cluster{T: t, disks: t.TempDir(), node: Node{Tree: tree, Name: "n2", Dir: t.TempDir(), Turns: replica.Turns(t.TempDir()), Catalog: catalog, Kinds: map[layout.Kind]Kind{layout.QEMU: {
		Job: func(vmid uint32, _ map[string]string, _ *task.Log) job.Job {
			return job.Job{Files: files, Catalog: catalog.For(vmid), Guest: stoppedGuest{}, VMID: vmid}
		}}}}}
	c.must(os.MkdirAll(tree.Path("nodes/n2/qemu-server"), 0o755))
	c.save("storage.cfg", "dir: disks\n\tpath "+c.disks+"\n\tcontent images\n")
	c.save(replica.File, "local: 100-0\n\ttarget n2\n")
	c.save("nodes/n1/qemu-server/100.conf", "scsi0: "+disk0+"\nscsi1: "+disk1+"\n")
	return c
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) save(name, text string) {
	c.must(os.MkdirAll(c.node.Tree.Path(filepath.Dir(name)), 0o755))
	c.must(c.node.Tree.Save(name, []byte(text)))
}

func (c *cluster) putGuest(node, config string) {
	old, _ := filepath.Glob(c.node.Tree.Path("nodes/*/qemu-server/100.conf"))
	for _, path := range old {
		c.must(os.Remove(path))
	}
	c.save("nodes/"+node+"/qemu-server/100.conf", config)
	guestlist.Write(c, c.node.Tree)
}

func (c *cluster) path(volume string) string {
	return filepath.Join(c.disks, "images", strings.TrimPrefix(volume, "disks:"))
}

func (c *cluster) record() replica.Record {
	r, err := replica.Read(view.Of(c.node.Tree), 100)
	c.must(err)
	return r
}

func (c *cluster) change(do func(*replica.Record)) {
	_, err := replica.Update(c.Context(), c.node.Tree, 100, func(r *replica.Record) error { do(r); return nil })
	c.must(err)
}

func (c *cluster) keeper() *keeper {
	return &keeper{node: c.node, guest: c.node.guest(layout.QEMU, 100)}
}

func (c *cluster) session() *session {
	return &session{keeper: *c.keeper(), source: "n1", job: "100-0", slots: map[string]*slot{}}
}

// send is a run up to its commit. It fills each volume with one letter.
func (c *cluster) send(letter byte, volumes ...string) (*session, replica.Copy) {
	c.Helper()
	c.runs++
	s, next := c.session(), replica.Copy{Job: "100-0", Time: 1000 * c.runs, State: fmt.Sprintf("__replicate_100-0_%d__", c.runs), Disks: map[string]replica.Disk{}}
	var offers []protocol.Offer
	for i, volume := range volumes {
		offers = append(offers, protocol.Offer{Key: fmt.Sprint("scsi", i), Volume: volume, Storage: "disks", File: filepath.Base(volume), Format: "raw", Size: diskSize})
	}
	_, err := s.prepare(c.Context(), offers, false)
	c.must(err)
	for key, at := range s.slots {
		to, err := s.openSlot(c.Context(), at)
		c.must(err)
		_, err = to.WriteAt(bytes.Repeat([]byte{letter}, diskSize), 0)
		c.must(err)
		c.must(to.Close())
		next.Disks[key] = replica.Disk{Volume: at.Placement.Volume, Source: at.Offer.Volume, Line: at.Placement.Volume}
	}
	return s, next
}

func (c *cluster) run(letter byte, volumes ...string) {
	c.Helper()
	s, next := c.send(letter, volumes...)
	c.must(s.commit(c.Context(), next, c.keep))
	s.tidy(c.Context())
}

// letters returns the letter that each volume is filled with, "-" for a missing one and "?" for a mixture.
func (c *cluster) letters(volumes ...string) (all string) {
	for _, volume := range volumes {
		switch data, err := os.ReadFile(c.path(volume)); {
		case err != nil:
			all += "-"
		case len(slices.Compact(data)) != 1:
			all += "?"
		default:
			all += string(data[:1])
		}
	}
	return all
}

// expectKept lets the agent delete what is obsolete, and checks the content of the node's kept volumes.
func (c *cluster) expectKept(want string) {
	c.Helper()
	c.must(c.keeper().freeObsolete(c.Context()))
	if kept := c.record().Kept["n2"]; c.letters(kept...) != want {
		c.Errorf("the kept volumes %v hold %q, want %q", kept, c.letters(kept...), want)
	}
}
