package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"etcpve/cfs/format/vmlist"
)

// vmidsPerExample is how many VMIDs the example takes, for its own guests and those that the visitor adds.
const vmidsPerExample = 100

// An example is the cluster of three nodes with guests. The script "example" sets it up.
type example struct{ firstVMID uint32 }

func newExample() (example, error) {
	first, err := freeVMIDs("/etc/pve")
	return example{first}, err
}

// freeVMIDs returns the lowest of 100, 200, … from which on the example finds no guest of the machine's own cluster.
func freeVMIDs(tree string) (uint32, error) {
	first := uint32(vmidsPerExample)
	list, err := os.ReadFile(filepath.Join(tree, vmlist.File))
	if errors.Is(err, fs.ErrNotExist) {
		return first, nil
	}
	if err != nil {
		return 0, err
	}
	guests, err := vmlist.Parse(string(list))
	for _, g := range guests { // in the order of their VMIDs
		if g.VMID >= first && g.VMID < first+vmidsPerExample {
			first += vmidsPerExample
		}
	}
	return first, err
}

func (example) mode() string   { return "guests" }
func (example) nodes() int     { return 3 }
func (example) memory() uint64 { return 1536 << 20 }

func (e example) build(ctx context.Context, s *sandbox) error {
	return s.cluster(ctx, nil, "example", strconv.Itoa(int(e.firstVMID)))
}

func (e example) describe(v visit) string {
	return fmt.Sprintf(`
The nodes n1, n2 and n3 are running, and their guests are booting.

%[1]s
Open a shell on node n1 in another terminal, for the commands after "n1#":

  %[2]s demo shell n1

Five things to try:

1. Use a VM. In the web interface, open the guest %[3]d and its console. Press Enter, and type:
     tail /disk/visits

2. Plug a disk into it by editing its file. A mistake is refused, with the reason.
     n1# sed -i '1i scsi1: shared:1' /etc/pve/qemu-server/%[3]d.conf
     n1# echo 'cores: many' >> /etc/pve/qemu-server/%[3]d.conf; cat /etc/pve/.rejected

3. Migrate it while it runs, by moving its file.
     n1# mv /etc/pve/qemu-server/%[3]d.conf /etc/pve/nodes/n3/qemu-server/

4. Delete the backup job by mistake. Then undo that on the page "Change history".
     n1# rm /etc/pve/jobs.cfg

5. Cut the power of n2. Its guests return on other nodes in half a minute. Then boot it again.
     %[2]s demo kill n2
     %[2]s demo start n2

`, v.describeLogin(), v.Tool, e.firstVMID)
}
