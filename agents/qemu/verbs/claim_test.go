package verbs

import (
	"os"
	"strings"
	"testing"

	"etcpve/agents/storage"
)

// TestCrashBetweenTwoAllocations kills the agents while two tasks make volumes for
// one VMID on one storage, the second of them at each step of its allocation. Of
// neither anything is left that no configuration names.
func TestCrashBetweenTwoAllocations(t *testing.T) {
	for _, m := range []string{"before:Alloc:2", "named:Alloc:2", "after:Alloc:2"} {
		t.Run(m, func(t *testing.T) {
			n := newNode(t)
			n.do(Create, 100, blank("scsi0", "local:0.05,format=raw")...)
			path, err := n.Catalog.Path("local:100/vm-100-disk-0.raw")
			n.must(err)
			n.must(os.WriteFile(path, []byte(strings.Repeat("x", 48<<20)), 0o600))
			n.end()
			t.Setenv(dieEnv, m)
			died := n.spawnMortal()
			// The copy would take over ten minutes, in which the other one comes.
			n.drop(ImportDisk, 100, "source", "local:100/vm-100-disk-0.raw", "storage", "other", "bwlimit", "64")
			n.until("the first volume", func() bool { return len(n.names("other")) == 1 })
			n.drop(Configure, 100, "scsi1", "other:0.01")
			<-died
			t.Setenv(dieEnv, "")
			n.begin()
			for _, verb := range []string{ImportDisk, Configure} {
				n.until("the end of the task", func() bool { return strings.Contains(n.claimed(verb), "\nstatus: interrupted") })
			}
			n.volumes("other", 100)
			n.has(100, "scsi0: local:100/vm-100-disk-0.raw", "!scsi1:", "!unused0:", "!lock:")
		})
	}
}

// names are the volumes of a storage.
func (n *scene) names(storage string) (all []string) {
	n.Helper()
	found, err := n.Catalog.List(n.Context(), storage, "images", 0)
	n.must(err)
	for _, i := range found {
		all = append(all, i.Name)
	}
	return all
}

// TestRepairLeavesTheVolumesOfOthers: between the crash and the repair somebody else
// makes a volume for the same VMID. Where the dead task had come no further than to
// note the name, the other one gets that very name, and keeps it.
func TestRepairLeavesTheVolumesOfOthers(t *testing.T) {
	for m, want := range map[string]string{
		"named:Alloc:1": "100/vm-100-disk-0.raw",
		"after:Alloc:1": "100/vm-100-disk-1.raw", // the first one is the dead task's
	} {
		t.Run(m, func(t *testing.T) {
			n := newNode(t)
			n.do(Create, 100, blank()...)
			n.end()
			t.Setenv(dieEnv, m)
			died := n.spawnMortal()
			n.drop(Configure, 100, "scsi1", "other:0.01")
			<-died
			t.Setenv(dieEnv, "")
			foreign, err := n.Catalog.Alloc(t.Context(), "other", storage.Request{VMID: 100, Bytes: 1 << 20})
			n.must(err)
			if foreign.Name != want {
				t.Fatalf("the other volume is %s", foreign)
			}
			n.begin()
			n.until("the end of the task", func() bool { return strings.Contains(n.claimed(Configure), "\nstatus: ") })
			n.volumes("other", 100, want)
		})
	}
}

// TestRemovedOnceIsNotRemovedTwice: a repair may be repeated, when the name of what
// it removed is somebody else's already.
func TestRemovedOnceIsNotRemovedTwice(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("scsi0", "local:0.01,format=raw", "scsi1", "other:0.01")...)
	n.end()
	t.Setenv(dieEnv, "after:Free:1")
	died := n.spawnMortal()
	n.drop(Configure, 100, "delete", "scsi1", "force", "1")
	<-died
	t.Setenv(dieEnv, "")
	foreign, err := n.Catalog.Alloc(t.Context(), "other", storage.Request{VMID: 100, Bytes: 1 << 20})
	n.must(err)
	n.begin()
	n.until("the end of the task", func() bool { return strings.Contains(n.claimed(Configure), "\nstatus: ") })
	n.volumes("other", 100, foreign.Name)
	if text := n.claimed(Configure); !strings.Contains(text, "claim other%3A"+foreign.Name+": released\n") {
		t.Errorf("the task still claims it:\n%s", text)
	}
}
