package zfspool_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/storage"
	"etcpve/agents/storage/storagetest"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
	"etcpve/plugins/storage/zfspool"
	"etcpve/plugins/storage/zfspool/zfspooltest"
)

func config(settings ...string) *storage.Config {
	c := &storage.Config{ID: "tank", Type: "zfspool", Values: map[string]string{"pool": "tank/vms"}}
	for i := 0; i < len(settings); i += 2 {
		c.Values[settings[i]] = settings[i+1]
	}
	return c
}

func TestConforms(t *testing.T) {
	for _, format := range []string{"raw", "subvol"} {
		t.Run(format, func(t *testing.T) {
			m := zfspooltest.New("tank/vms")
			storagetest.Run(t, storagetest.Subject{Plugin: zfspool.WithMounts(m, m.Mounts), Config: config(), Format: format, Limit: true,
				Write: m.Write, Read: m.Read, How: "simulated commands"})
		})
	}
}

const listing = "$ zfs list -Hp -d 1 -t volume,filesystem -o name,volsize,refquota,used,origin,creation tank/vms\n"

func TestCommands(t *testing.T) {
	script := hosttest.New(t, `
$ zpool list -H -o name tank
! cannot open 'tank': no such pool
= 1
$ zpool import -d /dev/disk/by-id/ -o cachefile=none tank
$ zfs mount -a
$ zfs get -Hp -o value keystatus tank/vms
> -
`+listing+`
$ zfs create -s -b 16k -V 2048k tank/vms/vm-100-disk-0
$ udevadm wait --timeout=10 /dev/zvol/tank/vms/vm-100-disk-0
`+listing+`
`+listFileSystems+`tank/vms tank
$ zfs create -o acltype=posixacl -o xattr=sa -o refquota=none tank/vms/subvol-101-disk-0
$ zfs rename tank/vms/vm-100-disk-0 tank/vms/base-100-disk-0
$ zfs snapshot tank/vms/base-100-disk-0@__base__
! out of space
= 1
$ zfs rename tank/vms/base-100-disk-0 tank/vms/vm-100-disk-0
$ zfs send -Rpv -I one -- tank/vms/vm-100-disk-0@two
`)
	p, c := zfspool.New(script), config("sparse", "1", "blocksize", "16k")
	if err := p.Activate(t.Context(), c); err != nil {
		t.Error(err)
	}
	name, err := p.Alloc(t.Context(), c, storage.Request{VMID: 100, Bytes: 1<<20 + 1})
	if err != nil || name != "vm-100-disk-0" {
		t.Errorf("%s, %v", name, err)
	}
	if name, err = p.Alloc(t.Context(), c, storage.Request{VMID: 101, Format: "subvol"}); err != nil || name != "subvol-101-disk-0" {
		t.Errorf("%s, %v", name, err)
	}
	v, err := p.Parse("vm-100-disk-0")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.CreateBase(t.Context(), c, v); err == nil {
		t.Error("a base without its snapshot")
	}
	if err := p.Export(t.Context(), c, v, storage.Stream{Format: "zfs", Snapshot: "two", Base: "one", Snapshots: true}, t.Output()); err != nil {
		t.Error(err)
	}
}

func TestForeignDataSetsAreNotListed(t *testing.T) {
	script := hosttest.New(t, listing+
		"> tank/vms\t-\t0\t1\t-\t1\n> tank/vms/home\t-\t0\t1\t-\t1\n> tank/vms/vm-100-disk-0\t1048576\t-\t1\t-\t7\n"+
		"> tank/vms/vm-101-disk-0\t1048576\t-\t1\ttank/vms/base-9-disk-0@__base__\t7\n")
	all, err := zfspool.New(script).List(t.Context(), config(), storage.Query{Content: storage.Images})
	if err != nil || len(all) != 2 || all[0].Name != "base-9-disk-0/vm-101-disk-0" || all[1].Name != "vm-100-disk-0" || all[1].Created != 7 {
		t.Errorf("%+v, %v", all, err)
	}
}

// TestStepsOfAGuestsVolumes plays what a guest's volumes go through, as data.
func TestStepsOfAGuestsVolumes(t *testing.T) {
	var steps []storagetest.Step
	if err := json.Unmarshal([]byte(`[
{"call": "vdisk_alloc", "vmid": 300, "format": "raw", "size_kib": 2048, "expected": "tank:vm-300-disk-0", "volsize": "2M"},
{"call": "activate_volumes", "volids": ["tank:vm-300-disk-0"]},
{"call": "volume_resize", "volid": "tank:vm-300-disk-0", "size": 4194304, "expected": 1, "expected_kib": 4096, "volsize": "4M"},
{"call": "volume_has_feature", "volid": "tank:vm-300-disk-0", "feature": "snapshot", "expected": 1},
{"call": "volume_has_feature", "volid": "tank:vm-300-disk-0", "feature": "snapshot", "snapname": "one", "expected": 1},
{"call": "volume_has_feature", "volid": "tank:vm-300-disk-0", "feature": "clone", "expected": null},
{"call": "volume_rollback_is_possible", "volid": "tank:vm-300-disk-0", "snapname": "one", "must_fail": true},
{"call": "volume_snapshot", "volid": "tank:vm-300-disk-0", "snapname": "one", "dataset_exists_afterwards": "tank/vms/vm-300-disk-0@one"},
{"call": "volume_rollback_is_possible", "volid": "tank:vm-300-disk-0", "snapname": "one", "expected": true},
{"call": "volume_snapshot", "volid": "tank:vm-300-disk-0", "snapname": "two"},
{"call": "volume_snapshot", "volid": "tank:vm-300-disk-0", "snapname": "three"},
{"call": "volume_rollback_is_possible", "volid": "tank:vm-300-disk-0", "snapname": "one", "must_fail": true, "blockers": ["two", "three"]},
{"call": "vdisk_create_base", "volid": "tank:vm-300-disk-0", "expected": "tank:base-300-disk-0", "dataset_exists_afterwards": "tank/vms/base-300-disk-0@__base__"},
{"call": "vdisk_create_base", "volid": "tank:base-300-disk-0", "must_fail": true},
{"call": "volume_is_base_and_used", "volid": "tank:base-300-disk-0", "expected": false},
{"call": "vdisk_clone", "volid": "tank:base-300-disk-0", "vmid": 301, "expected": "tank:base-300-disk-0/vm-301-disk-0"},
{"call": "volume_is_base_and_used", "volid": "tank:base-300-disk-0", "expected": true},
{"call": "vdisk_create_base", "volid": "tank:base-300-disk-0/vm-301-disk-0", "expected": "tank:base-300-disk-0/base-301-disk-0"},
{"call": "vdisk_clone", "volid": "tank:base-300-disk-0/base-301-disk-0", "vmid": 302, "expected": "tank:base-301-disk-0/vm-302-disk-0"},
{"call": "vdisk_list", "vmid": 302, "expected": {"tank": [{"volid": "tank:base-301-disk-0/vm-302-disk-0", "vmid": "302", "size": 4194304, "parent": "base-301-disk-0@__base__"}]}},
{"call": "vdisk_list", "vmid": 999, "expected": {}},
{"call": "vdisk_free", "volid": "tank:base-300-disk-0/base-301-disk-0", "must_fail": true},
{"call": "rename_volume", "volid": "tank:base-301-disk-0/vm-302-disk-0", "target_vmid": 303, "expected": "tank:base-301-disk-0/vm-303-disk-0"},
{"call": "deactivate_volumes", "volids": ["tank:base-301-disk-0/vm-303-disk-0"]},
{"call": "no such name", "volid": "tank:disk-1", "must_fail": true}]`), &steps); err != nil {
		t.Fatal(err)
	}
	m := zfspooltest.New("tank/vms")
	play := storagetest.Play{Plugin: zfspool.WithMounts(m, m.Mounts), Machine: m, Config: config(), Dataset: func(file string) string { return "tank/vms/" + file }}
	for _, step := range steps {
		play.Do(t, step)
	}
}

func TestMountpointIsFoundOut(t *testing.T) {
	p := zfspool.New(hosttest.New(t, `
$ zfs get -Hp -o value mountpoint tank/vms
> /srv/vms
$ zfs get -Hp -o value mountpoint tank/vms
> legacy
`))
	if got := p.Complete(t.Context(), config()); got["mountpoint"] != "/srv/vms" {
		t.Errorf("%v", got)
	}
	for _, c := range []*storage.Config{config(), config("mountpoint", "/mine")} {
		if got := p.Complete(t.Context(), c); got != nil {
			t.Errorf("%v", got)
		}
	}
}

func TestABusyVolumeIsDestroyedWhenItIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := "! cannot destroy 'tank/vms/vm-100-disk-0': dataset is busy\n= 1\n"
		destroy := "$ zfs destroy -r tank/vms/vm-100-disk-0\n"
		p := zfspool.New(hosttest.New(t, listing+destroy+busy+"$ udevadm settle --timeout=30\n"+destroy+busy+destroy+listing+destroy+"! permission denied\n= 1\n"))
		v, err := p.Parse("vm-100-disk-0")
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Free(t.Context(), config(), v); err != nil {
			t.Error(err)
		}
		if err := p.Free(t.Context(), config(), v); err == nil {
			t.Error("whatever is wrong was tried again")
		}
	})
}

func TestStatesHaveDevicesWhileTheyAreRead(t *testing.T) {
	p := zfspool.New(hosttest.New(t, "$ zfs set snapdev=visible tank/vms/vm-100-disk-0\n$ udevadm wait --timeout=10 /dev/zvol/tank/vms/vm-100-disk-0@one\n"+
		"$ zfs inherit snapdev tank/vms/vm-100-disk-0\n$ udevadm wait --timeout=10 /dev/zvol/tank/vms/vm-100-disk-0\n"))
	v, err := p.Parse("vm-100-disk-0")
	if err != nil {
		t.Fatal(err)
	}
	for _, snapshot := range []string{"one", ""} {
		if err := p.ActivateVolume(t.Context(), config(), v, snapshot); err != nil {
			t.Error(err)
		}
		if err := p.DeactivateVolume(t.Context(), config(), v, snapshot); err != nil {
			t.Error(err)
		}
	}
}

func TestAStorageWithoutItsKeyIsNotActive(t *testing.T) {
	const locked = "$ zfs get -Hp -o value keystatus tank/vms\n> unavailable\n$ zfs get -Hp -o value encryptionroot tank/vms\n> tank\n"
	p := zfspool.New(hosttest.New(t, locked+"$ zpool list -H -o name tank\n"+locked))
	_, statusErr := p.Status(t.Context(), config())
	for _, err := range []error{statusErr, p.Activate(t.Context(), config())} {
		if !strings.Contains(fmt.Sprint(err), "'zfs load-key tank'") {
			t.Errorf("got %v, want an error that names the key", err)
		}
	}
}

func TestAVolumeWithAChildDatasetIsNeitherCopiedNorFreed(t *testing.T) {
	const volume, dataset = "tank:subvol-100-disk-0", "tank/vms/subvol-100-disk-0"
	m := zfspooltest.New("tank/vms")
	m.Sets[dataset], m.Sets[dataset+"/db"] = &zfspooltest.Dataset{}, &zfspooltest.Dataset{}
	c := storage.Catalog{Tree: pvefs.At(t.TempDir()), Node: "n1", Locks: t.TempDir(), Run: m, Plugins: map[string]storage.Plugin{"zfspool": zfspool.WithMounts(m, m.Mounts)}}
	if err := os.WriteFile(c.Tree.Path("storage.cfg"), []byte("zfspool: tank\n\tpool tank/vms\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	guestlist.WriteSingleNode(t, c.Tree)
	_, copyErr := c.Copy(t.Context(), storage.Copying{From: volume, To: "tank", VMID: 101, Format: storage.Subvol})
	for _, err := range []error{copyErr, c.Export(t.Context(), volume, storage.Stream{Format: "zfs"}, io.Discard), c.Free(t.Context(), volume)} {
		if !strings.Contains(fmt.Sprint(err), dataset+"/db") || !m.Has(dataset) {
			t.Errorf("got %v, want a refusal that names the child", err)
		}
	}
}

func TestSnapshotsOfAContainersVolume(t *testing.T) {
	p := scripted(t, nil, strings.ReplaceAll(`
$ zfs get -Hp -o value refquota SET
> 20971520
$ zfs snapshot -o pve-storage:refquota=20971520 SET@one
$ zfs list -Hp -d 1 -t snapshot -s createtxg -o name SET
> SET@one
$ zfs rollback SET@one
$ zfs get -Hp -o value pve-storage:refquota SET@one
> 20971520
$ zfs set refquota=20480k SET
$ zfs unmount SET
`+listFileSystems+`-r SET
> SET	/SET	on
`+listFileSystems+`tank/vms tank
$ zfs mount SET
$ zfs destroy SET@gone
! could not find any snapshots to destroy; check snapshot names.
= 1
`, "SET", "tank/vms/subvol-100-disk-0"))
	v, err := p.Parse("subvol-100-disk-0")
	ctx, c := t.Context(), config()
	if err := errors.Join(err, p.Snapshot(ctx, c, v, "one"), p.Rollback(ctx, c, v, "one"), p.DeleteSnapshot(ctx, c, v, "gone")); err != nil {
		t.Error(err)
	}
}

func TestMountedSnapshotsBlockNeitherADeletionNorARename(t *testing.T) {
	const mounted = `
! dataset is busy
= 1
$ findmnt --list --noheadings --types=zfs --output=SOURCE
> SET
> SET1@one
> SET@one
> SET@one
> SET@two
$ umount --all-targets --no-canonicalize SET@one
`
	const destroy, rename = "$ zfs destroy SET@one", "$ zfs rename SET tank/vms/basevol-100-disk-0"
	script := destroy + mounted + destroy + "\n" + rename + mounted + "$ umount --all-targets --no-canonicalize SET@two\n" + rename +
		"\n$ zfs snapshot tank/vms/basevol-100-disk-0@__base__\n"
	p := zfspool.New(hosttest.New(t, strings.ReplaceAll(script, "SET", "tank/vms/subvol-100-disk-0")))
	v, err := p.Parse("subvol-100-disk-0")
	if err = errors.Join(err, p.DeleteSnapshot(t.Context(), config(), v, "one")); err == nil {
		_, err = p.CreateBase(t.Context(), config(), v)
	}
	if err != nil {
		t.Error(err)
	}
}
