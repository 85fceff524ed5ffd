package storage_test

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins"
)

// newCluster returns the catalog of node n1, whose storages "one" and "two" are the same directory,
// and "own" is a directory on each node. $D in the files stands for the former.
func newCluster(t *testing.T, files map[string]string) storage.Catalog {
	t.Helper()
	tree, data := pvefs.At(t.TempDir()), t.TempDir()
	write := func(path, text string) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(strings.ReplaceAll(text, "$D", data)), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	write(tree.Path(".members"), `{"nodename":"n1"}`)
	write(tree.Path("storage.cfg"), "dir: one\n\tpath $D\n\tshared 1\n\ndir: two\n\tpath $D/link\n\tshared 1\n\ndir: own\n\tpath $D/own\n")
	for _, file := range []string{"images/100/vm-100-disk-0.raw", "images/100/subvol-100-disk-1.subvol/etc/x", "own/images/100/vm-100-disk-0.raw", "plain.img", "images/101/x"} {
		write(filepath.Join(data, file), "x")
	}
	if err := errors.Join(os.Symlink(data, data+"/link"), os.Symlink("../100/vm-100-disk-0.raw", data+"/images/101/vm-101-disk-0.raw")); err != nil {
		t.Fatal(err)
	}
	for path, text := range files {
		write(tree.Path(path), text)
	}
	if files[".vmlist"] == "" {
		guestlist.Write(t, tree)
	}
	return storage.Catalog{Tree: tree, Node: "n1", Plugins: plugins.Storage(host.System{}, tree)}
}

func TestWhoMayDoWhatToAVolume(t *testing.T) {
	const (
		disk, subvol = "one:100/vm-100-disk-0.raw", "one:100/subvol-100-disk-1.subvol"
		vm0, vm1     = "nodes/n1/qemu-server/100.conf", "nodes/n1/qemu-server/101.conf"
		ct0, ct1     = "nodes/n1/lxc/100.conf", "nodes/n1/lxc/101.conf"
		far          = "nodes/n2/qemu-server/101.conf"
		has          = "scsi0: " + disk + "\n"
		nic          = "net0: virtio=BC:24:11:00:00:01\n"
		data         = "mp0: " + disk + ",mp=/a\n"
		root0, root1 = "rootfs: one:100/vm-100-disk-2.raw\n", "rootfs: one:101/vm-101-disk-2.raw\n"
		eth0, eth1   = "net0: name=eth0,hwaddr=BC:24:11:00:00:02\n", "net0: name=eth0,hwaddr=BC:24:11:00:00:03\n"
		runs         = "node: n1\nkind: qemu\nstate: running\nvolume: " + disk + "\n"
	)
	type files = map[string]string
	for _, c := range []struct {
		name   string
		files  files
		guest  uint32
		volume string
		want   string // the acts that are allowed: Write, Grow, RollBack, Delete
	}{
		{"the only guest", files{vm0: has}, 100, disk, "WGRD"},
		{"the owner of a copied file", files{vm0: has, vm1: has}, 100, disk, "WGR-"},
		{"the copy", files{vm0: has, vm1: has}, 101, disk, "----"},
		{"the copy on another node", files{vm0: has, far: has}, 100, disk, "WGR-"},
		{"another node's volume of the same name", files{vm0: "scsi0: own:100/vm-100-disk-0.raw", far: "scsi0: own:100/vm-100-disk-0.raw"}, 100, "own:100/vm-100-disk-0.raw", "WGRD"},
		{"the copy by another storage", files{vm0: has, vm1: "scsi0: two:100/vm-100-disk-0.raw"}, 101, "two:100/vm-100-disk-0.raw", "----"},
		{"the copy by a symlink", files{vm0: has, vm1: "scsi0: one:101/vm-101-disk-0.raw"}, 101, "one:101/vm-101-disk-0.raw", "----"},
		{"the owner of what a path names", files{vm0: has, vm1: "scsi0: $D/link/images/100/vm-100-disk-0.raw"}, 100, disk, "WGR-"},
		{"a rescue VM", files{vm0: has, vm1: "scsi1: " + disk}, 101, disk, "W---"},
		{"a rescue VM while the owner runs", files{vm0: has, vm1: "scsi1: " + disk, ".holders/100": runs}, 101, disk, "----"},
		{"a copy under another key", files{vm0: has + nic, vm1: nic + "scsi1: " + disk}, 101, disk, "----"},
		{"a disk that the owner has detached", files{vm0: "unused0: " + disk, vm1: has}, 101, disk, "WG--"},
		{"a shared disk", files{vm0: has, vm1: "scsi0: " + disk + ",shared=1", ".holders/100": runs}, 101, disk, "WG--"},
		{"the owner of a shared disk that is open", files{vm0: has, vm1: "scsi0: " + disk + ",shared=1", ".holders/101": runs}, 100, disk, "WG--"},
		{"a renamed file", files{vm1: has}, 101, disk, "WGRD"},
		{"a stray has it open", files{vm1: has, ".holders/100": runs}, 101, disk, "----"},
		{"a stray with another VMID has it open", files{".holders/102": runs}, 0, disk, "WGR-"},
		{"the owner, while a copy without a file has it open", files{vm0: has, ".holders/102": runs}, 100, disk, "----"},
		{"the operator and a disk", files{vm0: has}, 0, disk, "WGR-"},
		{"the operator and a snapshot's disk", files{vm0: "unused0: " + disk + "\n[s1]\n" + has}, 0, disk, "WGR-"},
		{"the operator and an unused volume", files{vm0: "unused0: " + disk}, 0, disk, "WGRD"},
		{"a second container on a root", files{ct0: "rootfs: " + subvol, ct1: "rootfs: " + subvol + ",shared=1"}, 101, subvol, "----"},
		{"a directory as a mount point of two", files{ct0: "mp0: " + subvol + ",mp=/a", ct1: "mp0: " + subvol + ",mp=/a"}, 101, subvol, "W---"},
		{"another container's mount point", files{ct0: root0 + eth0 + data, ct1: root1 + eth1 + data}, 101, disk, "W---"},
		{"the same while its owner runs", files{ct0: root0 + eth0 + data, ct1: root1 + eth1 + data, ".holders/100": runs}, 101, disk, "----"},
		{"a container's copy with another root", files{ct0: root0 + eth0 + data, ct1: root1 + eth0 + data}, 101, disk, "----"},
		{"the same without a NIC", files{ct0: root0 + data, ct1: root1 + data}, 101, disk, "----"},
		{"a container's copy with another MAC address", files{ct0: root0 + eth0 + data, ct1: root0 + eth1 + data}, 101, disk, "----"},
		{"a bind mount from inside of a volume", files{ct0: "rootfs: " + subvol, ct1: "mp0: $D/images/100/subvol-100-disk-1.subvol/etc,mp=/a"}, 100, subvol, "WGR-"},
	} {
		catalog, got := newCluster(t, c.files).For(c.guest), ""
		var reasons []error
		for i, act := range []storage.Act{storage.Write, storage.Grow, storage.RollBack, storage.Delete} {
			switch err := catalog.CheckOwner(t.Context(), c.volume, act); {
			case err == nil:
				got += "WGRD"[i : i+1]
			case errors.Is(err, storage.ErrNotOwner):
				got, reasons = got+"-", append(reasons, err)
			default:
				t.Fatal(err)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s (%v)", c.name, got, c.want, reasons)
		}
	}
}

// TestResizeWaitsForTheSourceOfAMigration has the old node's status lag behind the holder record.
func TestResizeWaitsForTheSourceOfAMigration(t *testing.T) {
	const disk, status = "one:100/vm-100-disk-0.raw", ".status/nodes/n2/qemu-server/100.conf"
	for name, sourceEnds := range map[string]bool{"the source ends": true, "the source goes on": false} {
		c := newCluster(t, map[string]string{
			"nodes/n1/qemu-server/100.conf": "scsi0: " + disk,
			".holders/100":                  "node: n1\nkind: qemu\nstate: running\nvolume: " + disk + "\n",
			".members":                      `{"nodelist": {"n1": {"online": 1}, "n2": {"online": 1}}}`,
			status:                          "state: applied\nguest: running\n",
		}).For(100)
		synctest.Test(t, func(t *testing.T) {
			if sourceEnds {
				time.AfterFunc(time.Second, func() { _ = os.Remove(c.Tree.Path(status)) }) // else the check fails
			}
			if err := c.CheckOwner(t.Context(), disk, storage.Grow); errors.Is(err, storage.ErrNotOwner) == sourceEnds {
				t.Errorf("%s: got %v, want a refusal: %t", name, err, !sourceEnds)
			}
		})
	}
}

// TestAStartingGuestHasItsVolumes has a guest with a holder record whose status still says that it is stopped.
func TestAStartingGuestHasItsVolumes(t *testing.T) {
	const (
		disk            = "one:100/vm-100-disk-0.raw"
		owner, borrower = 100, 101
		startTakes      = time.Second
	)
	for name, c := range map[string]struct {
		starting, asking uint32
		act              storage.Act
		options, outcome string
		isRefused        bool
		waits            time.Duration
	}{
		"a migration beside a start":         {borrower, owner, storage.Read, "", "runs", true, startTakes},
		"a migration beside a failing start": {borrower, owner, storage.Read, "", "fails", false, startTakes},
		"a rollback beside a hanging start":  {borrower, owner, storage.RollBack, "", "hangs", true, 15 * time.Second},
		"the owner's start wins":             {borrower, owner, storage.Write, "", "fails", false, startTakes},
		"the owner's start comes too late":   {borrower, owner, storage.Write, "", "runs", true, startTakes},
		"another start makes way at once":    {owner, borrower, storage.Write, "", "hangs", true, 0},
		"two starts on a shared disk":        {borrower, owner, storage.Write, ",shared=1", "hangs", false, 0},
		"the guest's own start":              {owner, owner, storage.Write, "", "hangs", false, 0},
	} {
		for kind, form := range map[string]struct{ dir, key, options string }{"qemu": {"qemu-server", "scsi", ""}, "lxc": {"lxc", "mp", ",mp=/a"}} {
			if kind == "lxc" && c.options != "" {
				continue // containers cannot share an image
			}
			file := func(vmid uint32) string { return fmt.Sprintf("nodes/n1/%s/%d.conf", form.dir, vmid) }
			record, status := fmt.Sprint(".holders/", c.starting), ".status/"+file(c.starting)
			catalog := newCluster(t, map[string]string{
				file(owner):                      form.key + "0: " + disk + form.options,
				file(borrower):                   form.key + "1: " + disk + form.options + c.options,
				fmt.Sprint("power/", c.starting): "running\n",
				record:                           "node: n1\nkind: " + kind + "\nstate: running\nvolume: " + disk + "\n",
				status:                           "state: applied\nguest: stopped\n",
				"next-status":                    "state: applied\nguest: running\n",
			}).For(c.asking)
			synctest.Test(t, func(t *testing.T) {
				defer time.AfterFunc(startTakes, func() { // a failure shows as a longer wait
					switch c.outcome {
					case "runs":
						_ = os.Rename(catalog.Tree.Path("next-status"), catalog.Tree.Path(status))
					case "fails":
						_ = os.Remove(catalog.Tree.Path(record))
					}
				}).Stop()
				began := time.Now()
				err := catalog.CheckOwner(t.Context(), disk, c.act)
				if waited := time.Since(began).Round(time.Second); errors.Is(err, storage.ErrNotOwner) != c.isRefused || waited != c.waits {
					t.Errorf("%s, %s: got %v after %s, want a refusal: %t, after %s", kind, name, err, waited, c.isRefused, c.waits)
				}
			})
		}
	}
}

// TestOnlyChangedConfigurationsAreReadAgain hides a change from .vmlist, and then shows it.
func TestOnlyChangedConfigurationsAreReadAgain(t *testing.T) {
	const disk, path = "one:100/vm-100-disk-0.raw", "nodes/n1/qemu-server/100.conf"
	list := func(version int) string {
		return fmt.Sprintf(`{"ids": {"100": {"node": "n1", "type": "qemu", "version": %d}}}`, version)
	}
	c := newCluster(t, map[string]string{path: "scsi0: " + disk, ".vmlist": list(1), ".version": `{"starttime": 1}`})
	for _, step := range []struct {
		file, text string
		inUse      bool
	}{
		{path, "scsi0: " + disk, true}, {path, "memory: 32", true}, {".vmlist", list(2), false},
		{path, "scsi0: " + disk, false}, {".version", `{"starttime": 2}`, true},
	} {
		if err := os.WriteFile(c.Tree.Path(step.file), []byte(step.text), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := c.CheckOwner(t.Context(), disk, storage.Delete); (err != nil) != step.inUse {
			t.Errorf("after %s got %q: %v, want in use: %v", step.file, step.text, err, step.inUse)
		}
	}
}

// TestTheHolderRecordKeepsAVolume has a guest on another node, whose file and status do not name its volume.
func TestTheHolderRecordKeepsAVolume(t *testing.T) {
	const disk, config = "one:100/vm-100-disk-0.raw", "memory: 32\n"
	for name, c := range map[string]struct {
		kind, dir string
		letsGo    bool
	}{
		"a container with a copy of the mount": {"lxc", "lxc", false},
		"a VM whose QEMU does not answer":      {"qemu", "qemu-server", false},
		"a VM whose record lags behind":        {"qemu", "qemu-server", true},
	} {
		file, record := "nodes/n2/"+c.dir+"/101.conf", "node: n2\nkind: "+c.kind+"\nstate: running\n"
		catalog := newCluster(t, map[string]string{
			file:              config,
			".status/" + file: fmt.Sprintf("state: applied\ndigest: %x\nguest: running\n", sha1.Sum([]byte(config))),
			".members":        `{"nodelist": {"n1": {"online": 1}, "n2": {"online": 1}}}`,
			".holders/101":    record + "volume: " + disk + "\n",
			"next-record":     record,
		})
		synctest.Test(t, func(t *testing.T) {
			if c.letsGo { // a failure shows as a refusal
				time.AfterFunc(time.Second, func() { _ = os.Rename(catalog.Tree.Path("next-record"), catalog.Tree.Path(".holders/101")) })
			}
			if err := catalog.CheckOwner(t.Context(), disk, storage.Delete); errors.Is(err, storage.ErrNotOwner) == c.letsGo {
				t.Errorf("%s: got %v, want a refusal: %t", name, err, !c.letsGo)
			}
		})
	}
}

// TestUsersFollowEdits asks one process again and again, as an agent does, while guests and files change.
func TestUsersFollowEdits(t *testing.T) {
	const disk, alias = "one:100/vm-100-disk-0.raw", "one:102/vm-102-disk-0.raw"
	c := newCluster(t, map[string]string{"nodes/n1/qemu-server/100.conf": "scsi0: " + disk}).For(100)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	path, err := c.Path(disk)
	must(err)
	link, other := filepath.Join(path, "../../102/vm-102-disk-0.raw"), c.Tree.Path("nodes/n1/qemu-server/101.conf")
	names := func(volume string) func() error {
		return func() error { return os.WriteFile(other, []byte("scsi1: "+volume), 0o644) }
	}
	synctest.Test(t, func(t *testing.T) {
		for _, step := range []struct {
			name   string
			change func() error
			others bool
		}{
			{"a guest with another volume", names(alias), false},
			{"that volume becomes a hard link", func() error { return errors.Join(os.Mkdir(filepath.Dir(link), 0o755), os.Link(path, link)) }, true},
			{"the link is removed", func() error { return os.Remove(link) }, false},
			{"the same by another storage", names("two:100/vm-100-disk-0.raw"), true},
			{"the line is taken out", names("none"), false},
			{"its path", names(path), true},
			{"the guest is deleted", func() error { return os.Remove(other) }, false},
		} {
			must(step.change())
			guestlist.Write(t, c.Tree)
			time.Sleep(2 * time.Second) // other guests' files are trusted for a second
			users, err := c.Users(t.Context(), disk)
			must(err)
			owner, err := c.Owner(t.Context(), disk)
			must(err)
			if users.Others != step.others || owner == nil || owner.VMID != 100 {
				t.Errorf("%s: other users: %t, want %t; the owner is %v, want 100", step.name, users.Others, step.others, owner)
			}
		}
	})
}

// A pathCounter counts how often a storage is asked for the file of a volume.
type pathCounter struct {
	storage.Plugin
	calls *atomic.Int64
}

func (p pathCounter) Path(c *storage.Config, v storage.Volume, snapshot string) (string, error) {
	p.calls.Add(1)
	return p.Plugin.Path(c, v, snapshot)
}

func TestFindingAnOwnerVisitsNoOtherVolume(t *testing.T) {
	files := map[string]string{}
	for vmid := 100; vmid < 150; vmid++ {
		files[fmt.Sprintf("nodes/n1/qemu-server/%d.conf", vmid)] = fmt.Sprintf("scsi0: own:%d/vm-%[1]d-disk-0.raw", vmid)
	}
	c, calls := newCluster(t, files), new(atomic.Int64)
	c.Plugins["dir"] = pathCounter{c.Plugins["dir"], calls}
	synctest.Test(t, func(t *testing.T) {
		for range 2 { // the first question fills the index
			time.Sleep(time.Minute)
			calls.Store(0)
			if owner, err := c.Owner(t.Context(), "own:100/vm-100-disk-0.raw"); err != nil || owner == nil || owner.VMID != 100 {
				t.Fatalf("the owner is %v, want 100: %v", owner, err)
			}
		}
	})
	if n := calls.Load(); n != 1 {
		t.Errorf("%d volumes were looked for, want 1", n)
	}
}
