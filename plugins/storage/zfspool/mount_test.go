package zfspool_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/mounttable"
	"etcpve/plugins/storage/zfspool"
)

const (
	listFileSystems = "$ zfs list -H -t filesystem -s name -o name,mountpoint,canmount "
	subvol          = "tank/vms/subvol-100-disk-0"
)

// A kernel runs a script, and lists each dataset that the script mounts at "/" and its name.
type kernel struct {
	script storage.Runner
	table  mounttable.Table
}

// mount puts a file system on the mount to which its directory leads.
func (k *kernel) mount(source, dir string) {
	parent := 0
	for _, m := range k.table {
		if strings.HasPrefix(dir+"/", m.Mountpoint+"/") {
			parent = m.ID
		}
	}
	k.table = append(k.table, mounttable.Mount{Info: &mountinfo.Info{ID: len(k.table) + 1, Parent: parent, FSType: "zfs", Source: source, Root: "/", Mountpoint: dir}})
}

func (k *kernel) Run(ctx context.Context, c host.Command) ([]byte, error) {
	out, err := k.script.Run(ctx, c)
	if err == nil && c.Argv[1] == "mount" {
		k.mount(c.Argv[2], "/"+c.Argv[2])
	}
	return out, err
}

// scripted returns the plugin on a machine with mounts, each given as "SOURCE DIR", oldest first.
func scripted(t *testing.T, mounts []string, script string) zfspool.Plugin {
	k := &kernel{script: hosttest.New(t, script)}
	for _, m := range mounts {
		source, dir, _ := strings.Cut(m, " ")
		k.mount(source, dir)
	}
	return zfspool.WithMounts(k, func() (mounttable.Table, error) { return k.table, nil })
}

func TestAContainersVolumeIsWhereItsDatasetIsMounted(t *testing.T) {
	const (
		volume   = subvol + " /" + subvol
		unlocked = "$ zfs get -Hp -o value keystatus " + subvol + "\n> -\n"
		mount    = "$ zfs mount " + subvol + "\n"
	)
	lists := func(properties, canmountOfParent string) string {
		return listFileSystems + "-r " + subvol + "\n> " + subvol + "\t" + properties + "\n" +
			listFileSystems + "tank/vms tank\n> tank\t/tank\ton\n> tank/vms\t/tank/vms\t" + canmountOfParent + "\n"
	}
	const usual = "/" + subvol + "\ton"
	for name, c := range map[string]struct {
		mounts             []string
		script, path, says string
	}{
		"mounted elsewhere":      {mounts: []string{subvol + " /mnt/fast/ct"}, path: "/mnt/fast/ct"},
		"also bound":             {mounts: []string{volume, subvol + " /var/lib/lxc/100/rootfs", volume}, path: "/" + subvol},
		"hidden by its parent":   {mounts: []string{"tank /tank", volume, "tank/vms /tank/vms"}, says: "hidden by 'tank/vms'"},
		"hidden with its parent": {mounts: []string{"tank/vms /tank/vms", volume, "tank /tank"}, says: "hidden by 'tank'"},
		"covered":                {mounts: []string{volume, "other /" + subvol}, says: "hidden by 'other'"},
		"parents first":          {script: lists(usual, "noauto") + "$ zfs mount tank\n$ zfs mount tank/vms\n" + mount, path: "/" + subvol},
		"parent cannot mount":    {mounts: []string{"tank /tank"}, script: lists(usual, "off") + mount, path: "/" + subvol},
		"parent would hide":      {mounts: []string{"tank/vms/other /tank/vms/other"}, script: lists(usual, "on") + mount, path: "/" + subvol},
		"child follows": {
			mounts: []string{"tank /tank", "tank/vms /tank/vms"}, path: "/" + subvol,
			script: lists(usual+"\n> "+subvol+"/db\t/"+subvol+"/db\ton", "on") + mount + "$ zfs mount " + subvol + "/db\n",
		},
		"place is taken": {mounts: []string{"other /" + subvol}, script: lists(usual, "on") + unlocked, says: "would hide 'other'"},
		"legacy":         {script: lists("legacy\ton", "on") + unlocked, says: "mountpoint=legacy"},
		"canmount=off":   {script: lists("/ct\toff", "on") + unlocked, says: "zfs set canmount=on"},
	} {
		t.Run(name, func(t *testing.T) {
			p := scripted(t, c.mounts, c.script)
			v, _ := p.Parse("subvol-100-disk-0")
			err := p.ActivateVolume(t.Context(), config(), v, "")
			if (err == nil) != (c.says == "") || !strings.Contains(fmt.Sprint(err), c.says) {
				t.Errorf("ActivateVolume: got %v, want %q", err, c.says)
			}
			if path, err := p.Path(config("mountpoint", "/outdated"), v, ""); path != c.path || (err == nil) != (c.path != "") {
				t.Errorf("Path: got %q, %v; want %q", path, err, c.path)
			}
		})
	}
}

func TestASnapshotIsUsedOnlyWhereZFSHasMountedIt(t *testing.T) {
	const volume, dir = subvol + " /" + subvol, "/" + subvol + "/.zfs/snapshot/one"
	for place, isUsable := range map[string]bool{dir: true, "/former/.zfs/snapshot/one": false} {
		p := scripted(t, []string{volume, subvol + "@one " + place}, "$ stat "+dir+"/.\n")
		v, _ := p.Parse("subvol-100-disk-0")
		if err := p.ActivateVolume(t.Context(), config(), v, "one"); (err == nil) != isUsable {
			t.Errorf("mounted at %s: got %v, want it usable: %t", place, err, isUsable)
		}
	}
}

func TestHoldsClonesAndBookmarksAreRefusedBeforehand(t *testing.T) {
	const history = "$ zfs list -Hp -d 1 -t snapshot,bookmark -o name,createtxg,userrefs,clones SET\n> SET#old\t5\t-\t-\n> SET@one\t5\t0\t-\n"
	const replicated = storage.ReplicationPrefix + "1"
	for _, c := range []struct{ newer, rollback, deletion string }{
		{"SET@" + replicated + "\t6\t0\t-", "<nil>", "<nil>"},
		{"SET@" + replicated + "\t6\t1\t-", "zfs release", "zfs release"},
		{"SET@" + replicated + "\t6\t0\ttank/copy", "clone tank/copy", "clone tank/copy"},
		{"SET#new\t6\t-\t-", "bookmark", "<nil>"},
	} {
		script := "$ zfs list -Hp -d 1 -t snapshot -s createtxg -o name SET\n> SET@one\n" + strings.Repeat(history+"> "+c.newer+"\n", 2)
		p := scripted(t, nil, strings.ReplaceAll(script, "SET", subvol))
		v, err := p.Parse("subvol-100-disk-0")
		if err := errors.Join(err, p.RollbackPossible(t.Context(), config(), v, "one")); !strings.Contains(fmt.Sprint(err), c.rollback) {
			t.Errorf("rollback past %q: got %v, want %q", c.newer, err, c.rollback)
		}
		if err := p.CheckSnapshotNotHeld(t.Context(), config(), v, replicated); !strings.Contains(fmt.Sprint(err), c.deletion) {
			t.Errorf("deletion of %q: got %v, want %q", c.newer, err, c.deletion)
		}
	}
}
