package verbs

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// isSparse requires that a VM's scsi0 has the word that was written to it, and takes under 50 MB.
func (n *scene) isSparse(what string, vmid uint32) {
	n.Helper()
	_, volume, _ := strings.Cut(n.conf(vmid), "scsi0: ")
	volume, _, _ = strings.Cut(volume, ",")
	path, err := n.Catalog.Path(volume)
	n.must(err)
	var stat syscall.Stat_t
	n.must(syscall.Stat(path, &stat))
	if stat.Blocks*512 > 50e6 {
		n.Errorf("%s: %s takes %d MB, want under 50", what, volume, stat.Blocks*512/1e6)
	}
	n.reads(volume, "one")
}

func TestMovesAndClonesKeepHoles(t *testing.T) {
	n := newNode(t)
	for i, format := range []string{"raw", "qcow2"} {
		vmid := uint32(100 + 10*i)
		n.do(Create, vmid, blank("scsi0", "local:0.5,format="+format)...)
		n.fillDisk(fmt.Sprintf("local:%d/vm-%[1]d-disk-0.%s", vmid, format), "one")
		for k, state := range []string{"stopped", "running"} {
			if state == "running" {
				n.do(Start, vmid)
			}
			n.do(Move, vmid, "disk", "scsi0", "storage", []string{"other", "local"}[k], "delete", "1")
			n.isSparse("move, "+state, vmid)
			clone := vmid + 1 + uint32(k)
			n.do(Clone, vmid, "newid", fmt.Sprint(clone), "full", "1")
			n.isSparse("clone, "+state, clone)
		}
	}
}
