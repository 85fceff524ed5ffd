package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"etcpve/agents/alerts/problem"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/calendar"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

var now = time.Date(2030, 1, 10, 12, 0, 0, 0, time.UTC)

// baseFiles are node n1 of a cluster in which n3 is offline.
var baseFiles = map[string]string{
	".members":    `{"nodename":"n1","cluster":{"name":"c","quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":1},"n3":{"online":0}}}`,
	".vmlist":     `{"version":1,"ids":{"100":{"node":"n1","type":"qemu","version":1},"101":{"node":"n2","type":"qemu","version":1}}}`,
	"storage.cfg": "dir: local\n\tpath /x\n\tdisable 1\n\nlvmthin: thin\n\tvgname pve\n\tthinpool data\n\nzfspool: tank\n\tpool tank\n",
}

// answers stand in for the hardware.
var answers = map[string]any{
	"disks/lvmthin":     []method.Record{{"vg": "pve", "lv": "data", "metadata_used": int64(81), "metadata_size": int64(100)}},
	"disks/zfs":         []method.Record{{"name": "rpool", "health": "ONLINE"}, {"name": "tank", "health": "DEGRADED"}},
	"disks/list":        []method.Record{{"devpath": "/dev/sda", "health": "PASSED"}, {"devpath": "/dev/sdb", "health": "FAILED!"}, {"devpath": "/dev/sdc", "health": "UNKNOWN"}},
	"certificates/info": []method.Record{{"filename": "pve-root-ca.pem", "notafter": now.Unix() + 86400}, {"filename": "pve-ssl.pem", "notafter": now.Unix() - 86400}},
	"apt/update":        []method.Record{{}},
	"status":            method.Record{"boot-info": method.Record{"reboot-required": method.Flag(true)}},
}

const clusterStatus = `{"diverged":["n3"],"clocks":["the clock of node n2 is 2m0s behind those of the others"]}`

// twoNodes returns the .members of two online nodes, with further keys.
func twoNodes(keys string) string {
	return `{"nodename":"n1",` + keys + `"cluster":{"quorate":1},"nodelist":{"n1":{"online":1,"voter":1},"n2":{"online":1,"voter":1}}}`
}

// plant returns a tree with the base files and some others.
func plant(t *testing.T, files map[string]string) string {
	tree := t.TempDir()
	for _, set := range []map[string]string{baseFiles, files} {
		for name, text := range set {
			path := filepath.Join(tree, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return tree
}

// findings runs a check, and returns each ID with its value, and with a question mark if it is unknown.
func findings(t *testing.T, check string, files map[string]string) (all []string) {
	tree := pvefs.At(plant(t, files))
	o := Options{Tree: tree, Node: "n1", Root: tree.Dir(), Sys: os.DirFS(tree.Path("sys")), Processes: []string{"agents", "ha"},
		ProcessStatus: func(node, process string) string { return node + "-" + process },
		Get:           func(_ context.Context, path string) (any, error) { return answers[path], nil },
		Run: func(_ context.Context, c host.Command) ([]byte, error) {
			return []byte(cmp.Or(files["output of "+c.Argv[0]], clusterStatus)), nil
		}}
	s, err := Read(o, now)
	if err != nil {
		t.Fatal(err)
	}
	checks := All(o)
	list, err := checks[slices.IndexFunc(checks, func(c Check) bool { return c.Name == check })].Look(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range list {
		all = append(all, describe(f))
	}
	slices.Sort(all)
	return all
}

func describe(f problem.Finding) string {
	text := f.ID()
	if f.Value != 0 {
		text += fmt.Sprint(" ", f.Value)
	}
	if f.Unknown {
		text += "?"
	}
	if f.Silenced != "" {
		text += " " + f.Silenced
	}
	return text
}

// sharedOutage returns the files of a shared storage that is inactive on n1, and has a state on n2.
func sharedOutage(state, options string) map[string]string {
	return map[string]string{
		"storage.cfg":                  "dir: local\n\tpath /x\n\tdisable 1\n\nnfs: nas\n\tserver 192.0.2.1\n\texport /x\n" + options,
		".status/nodes/n1/storage.cfg": "state: failed\nstorage nas: inactive\n",
		".status/nodes/n2/storage.cfg": "state: applied\nstorage nas: " + state + "\n",
		sample.File:                    sample.Node{Name: "n2", Time: now}.Line() + sample.Storage{Node: "n2", ID: "nas", Time: now}.Line(),
	}
}

func TestChecks(t *testing.T) {
	type files = map[string]string
	const vm = ".status/nodes/n1/qemu-server/100.conf"
	samples := sample.Node{Name: "n1", Time: now}.Line() + sample.Storage{Node: "n1", ID: "thin", Time: now, Total: sample.Count(200), Used: sample.Count(190)}.Line() +
		sample.Storage{Node: "n1", ID: "tank", Time: now.Add(-time.Minute), Total: sample.Count(200), Used: sample.Count(1)}.Line()
	for _, c := range []struct {
		check string
		files files
		want  []string
	}{
		{"members", nil, []string{"node-offline/n3"}},
		{"members", files{"ha/manager_status": `{"node_request":{"n3":{"maintenance":1}}}`}, []string{"node-offline/n3 maintenance"}},
		{"members", files{".members": `{"nodename":"n1","cluster":{"quorate":0},"nodelist":{"n1":{"online":1},"n2":{}}}`}, []string{"node-offline/n2?", "quorum-lost"}},
		{"agents", files{".status/n1-agents": "state: failed\nerror: agent qemu: panic\n", ".status/n1-ha": "state: applied\n", ".status/n2-agents": "state: unknown\nreason: its agent is stopped\n"},
			[]string{"agent-failed/n1/agent qemu", "agent-failed/n2/process agents", "agent-failed/n3/process agents?"}},
		{"agents", files{".status/n1-agents": "state: applied\n", ".status/n1-ha": "state: applied\n", sample.File: sample.Node{Name: "n2", Time: now}.Line()},
			[]string{"agent-failed/n2/process agents", "agent-failed/n3/process agents?"}},
		{"HA resources", files{"ha/manager_status": `{"service_status":{"vm:100":{"state":"started","node":"n1","running":1},"vm:101":{"state":"error","node":"n2"}}}`}, []string{"ha-error/101/vm:101"}},
		{"guests", files{vm: "state: applied\nguest: stopped\n"}, nil},
		{"guests", files{vm: "state: applied\nguest: running\naccel: tcg (kvm: 0)\n"}, nil},
		{"guests", files{vm: "state: pending\nguest: crashed\nwarning: odd\n"}, []string{"file-warning/100", "guest-crashed/100"}},
		{"guests", files{vm: "state: applied\nguest: io-error\naccel: tcg (no KVM)\nwarning: kvm: the VM is emulated, which is very slow: no KVM\n"}, []string{"guest-emulated/100", "guest-io-error/100"}},
		{"guests", files{vm: "state: applied\nguest: paused\naccel: tcg (no KVM)\n", ".vmlabels": "100 lock backup\n"}, []string{"guest-crashed/100?", "guest-emulated/100?", "guest-io-error/100?"}},
		{"guests", files{vm: "state: applied\nguest: stopped\n", ".vmlabels": "100 lock migrate\n", "priv/inventory/100": `{"serial":1}`}, nil},
		{"guests", files{vm: "state: applied\nguest: stopped\n", ".vmlabels": "100 lock migrate\n", "priv/inventory/100": `{"serial":1,"may-run-elsewhere":true}`}, []string{"guest-kept-off/100"}},
		{"guests", files{vm: "state: pending\nguest: crashed\n", "nodes/n1/tasks/UPID:n1:00000001:00000001:00000001:vzupdate:100:root@pam:": "type: vzupdate\nid: 100\n"},
			[]string{"guest-crashed/100?", "guest-emulated/100?", "guest-io-error/100?"}},
		{"guests", files{vm: "state: unknown\nguest: crashed\n"}, []string{"guest-crashed/100?", "guest-emulated/100?", "guest-io-error/100?"}},
		{"storages", files{".rrd": samples, ".status/nodes/n1/storage.cfg": "state: applied\nstorage thin: active\nstorage tank: active\n"},
			[]string{"storage-full/n1/tank?", "storage-full/n1/thin 95", "storage-inactive/n1/tank"}},
		{"storages", files{".rrd": samples, ".status/nodes/n1/storage.cfg": "state: applied\nstorage thin: active\nwarning: storage 'thin': cannot be written: x\n"},
			[]string{"storage-full/n1/tank?", "storage-full/n1/thin 95", "storage-inactive/n1/tank", "storage-inactive/n1/thin"}},
		{"storages", files{".rrd": samples, ".status/nodes/n1/storage.cfg": "state: applied\nstorage thin: active\nwarning: storage 'thin': a path is down\nwarning: storage 'tank': cannot be written: x\n"},
			[]string{"storage-full/n1/tank?", "storage-full/n1/thin 95", "storage-inactive/n1/tank"}},
		{"storages", files{".rrd": samples, ".status/nodes/n1/storage.cfg": "state: applied\nstorage thin: active\nwarning: storage 'thin': a path is missing: x\n"},
			[]string{"storage-full/n1/tank?", "storage-full/n1/thin 95", "storage-inactive/n1/tank", "storage-path-missing/n1/thin"}},
		{"storages", files{"storage.cfg": "dir: local\n\tpath /x\n\tdisable 1\n\niscsi: san\n\tportal 192.0.2.1\n\ttarget iqn.2003-01.org.example:t1\n"},
			[]string{"storage-full/san?", "storage-inactive/n1/san?", "storage-inactive/san?", "storage-path-missing/n1/san?"}},
		{"storages", sharedOutage("inactive", ""), []string{"storage-full/nas?", "storage-inactive/n1/nas?", "storage-inactive/nas"}},
		{"storages", sharedOutage("active", ""), []string{"storage-full/nas?", "storage-inactive/n1/nas"}},
		{"storages", sharedOutage("inactive", "\tnodes n1\n"), []string{"storage-full/nas?", "storage-inactive/n1/nas", "storage-inactive/nas?"}},
		{"storages", files{".status/nodes/n1/storage.cfg": "state: failed\nstorage thin: inactive\n"},
			[]string{"storage-full/n1/tank?", "storage-full/n1/thin?", "storage-inactive/n1/tank?", "storage-inactive/n1/thin"}},
		{"files", files{".status/jobs.cfg": "warning: odd\n", ".drift": "changed user.cfg: by root\nfailed storage.cfg: x\nfailed firewall/100.fw: x\nfailed firewall/101.fw: x\nfailed power/100: x\n" +
			"unknown jobs.cfg: x\npending nodes/n1/qemu-server/100.conf: x\nfailed nodes/n2/hosts: x\nrunning nodes/n1/lxc/102.conf: x\n"},
			[]string{"file-failed/100/firewall/100.fw", "file-failed/jobs.cfg?", "file-pending/100", "file-warning/jobs.cfg", "git-drift/user.cfg", "guest-without-file/102"}},
		{"replication jobs", files{".status/nodes/n1/replication.cfg": "state: failed\nerror: job 100-0: overdue\nerror: line 3: bad\n"},
			[]string{"replication-failed/100/100-0", "replication-failed/n1/replication.cfg"}},
		{"scheduled jobs", files{".status/nodes/n1/jobs.cfg": "state: failed\nresult a on n1: failed: x\nresult b on n1: running\nearlier result b on n1: failed: x\n" +
			"cannot run c on n1: x\nresult d on n1: OK\nresult e on n1: running\n"}, []string{"job-failed/a", "job-failed/b", "job-failed/c"}},
		{"Ceph status", files{".status/ceph/cluster.cfg": "health on n2: HEALTH_WARN\ncheck OSDMAP_FLAGS on n2: noout\n"}, []string{"ceph-health/OSDMAP_FLAGS"}},
		{"Ceph status", files{".status/ceph/cluster.cfg": "health on n2: HEALTH_WARN\ncheck A on n2: x\ncheck B on n2: x\ncheck C on n2: x\nmuted checks on n2: A\nexpected checks on n2: B\n"},
			[]string{"ceph-health/B maintenance", "ceph-health/C"}},
		{"Ceph status", files{".status/ceph/cluster.cfg": "health on n2: HEALTH_WARN\ncheck A on n2: x\noffline checks on n2: A\n"}, []string{"ceph-health/A reported"}},
		{"Ceph status", files{".status/ceph/cluster.cfg": "health on n2: unknown: no monitor yet\n"}, nil},
		{"cluster status", nil, []string{"clock-skew/n2", "cluster-fault/n1/split-n3"}},
		{"members", files{".members": `{"nodename":"n1","disk-full":1,"cluster":{"quorate":0},"nodelist":{"n1":{"online":1},"n2":{"online":1}}}`}, []string{"cluster-fault/n1/disk"}},
		{"votes", nil, []string{"quorum-at-risk"}},
		{"votes", files{"ha/manager_status": `{"node_request":{"n3":{"maintenance":1}}}`}, []string{"quorum-at-risk maintenance"}},
		{"votes", files{".members": twoNodes("")}, []string{"quorum-at-risk"}},
		{"votes", files{".members": twoNodes(`"witness":{"connected":1,"voter":1},`)}, nil},
		{"votes", files{".members": twoNodes(`"witness":{"connected":0,"voter":1},`)}, []string{"node-offline/qdevice", "quorum-at-risk"}},
		{"certificates", nil, []string{"certificate-expiring/n1/pve-ssl.pem -1", "certificate-expiring/pve-root-ca.pem 1"}},
		{"keys of the certificates", nil, nil},
		{"keys of the certificates", files{"nodes/n1/pveproxy-ssl.pem": "without a key"}, []string{"certificate-unusable/n1/pveproxy-ssl.pem"}},
		{"files outside /etc/pve", files{"etc/default/pve-ha-manager": "#WATCHDOG_MODULE=ipmi_watchdog\n"}, nil},
		{"files outside /etc/pve", files{"etc/default/pveproxy": "POLICY=never\nDHPARAMS=/x\n", "priv/acme/plugins.cfg": "dns: own\n\tapi cf\n"},
			[]string{"api-blocked/n1/pveproxy", "setting-ignored/n1/dns_cf.sh", "setting-ignored/n1/pveproxy"}},
		{"thin pools", nil, []string{"thin-metadata-full/n1/thin/pve/data 81"}},
		{"ZFS pools", nil, []string{"pool-degraded/n1/tank"}},
		{"ZFS pools", files{"output of zpool": "  pool: rpool\n\t  sda ONLINE 0 0 2\nerrors: 1 data errors\n"},
			[]string{"pool-data-errors/n1/rpool", "pool-degraded/n1/tank", "pool-disk-errors/n1/rpool"}},
		{"file systems of containers", files{
			".vmlist":                       `{"version":1,"ids":{"201":{"node":"n1","type":"lxc","version":1},"202":{"node":"n1","type":"lxc","version":1}}}`,
			"sys/fs/ext4/sda1/errors_count": "3\n",
			"sys/fs/ext4/dm-4/errors_count": "2\n", "sys/block/dm-4/dm/name": "pve-vm--201--disk--0\n",
			"sys/fs/ext4/loop1/errors_count": "0\n", "sys/block/loop1/loop/backing_file": "/var/lib/vz/images/202/vm-202-disk-0.raw\n",
		}, []string{"file-system-errors/201/vm-201-disk-0"}},
		{"file systems of containers", files{
			".vmlist":                        `{"version":1,"ids":{"201":{"node":"n1","type":"lxc","version":1},"202":{"node":"n1","type":"lxc","version":1}}}`,
			"sys/fs/ext4/dm-4/warning_count": "9\n", "sys/block/dm-4/dm/name": "pve-vm--201--disk--0\n",
			"sys/fs/ext4/dm-5/warning_count": "1\n", "sys/block/dm-5/dm/name": "pve-vm--202--disk--0\n",
			"output of journalctl": "EXT4-fs (dm-4): mounted filesystem\nEXT4-fs warning (device dm-4): ext4_end_bio:342: I/O error 3 writing to inode 314\n" +
				"EXT4-fs warning (device dm-5): ext4_end_bio:342: I/O error 3 writing to inode 12\n" +
				"EXT4-fs warning (device dm-5): ext4_multi_mount_protect:328: MMP interval 42 higher than expected\nEXT4-fs (dm-5): mounted filesystem\n",
		}, []string{"file-system-errors/201/vm-201-disk-0"}},
		{"btrfs file systems", nil, nil},
		{"btrfs file systems", files{
			"sys/fs/btrfs/good/devinfo/1/missing": "0\n", "sys/fs/btrfs/good/devinfo/1/error_stats": "write_errs 0\nread_errs 1\nflush_errs 0\n",
			"sys/fs/btrfs/half/devinfo/2/missing": "1\n", "sys/fs/btrfs/unmounted/devinfo/1/missing": "0\n",
			"sys/fs/btrfs/stale/devinfo/1/missing": "0\n", "sys/fs/btrfs/stale/devinfo/1/error_stats": "write_errs 0\nread_errs 0\nflush_errs 20\n",
		}, []string{"btrfs-degraded/n1/half", "btrfs-degraded/n1/stale"}},
		{"disks", nil, []string{"disk-errors/n1//dev/sdc?", "disk-failing/n1//dev/sdb", "disk-failing/n1//dev/sdc?", "disk-worn/n1//dev/sdc?"}},
		{"packages", nil, []string{"reboot-required/n1", "updates-available/n1"}},
	} {
		if got := findings(t, c.check, c.files); !slices.Equal(got, c.want) {
			t.Errorf("%s with %q: got %q, want %q", c.check, c.files, got, c.want)
		}
	}
}

func TestAFailedJobIsNamedByItsComment(t *testing.T) {
	o := Options{Node: "n1", Tree: pvefs.At(plant(t, map[string]string{
		"jobs.cfg":                  "vzdump: backup-3f9a\n\tcomment N%C3%A4chtlich\n\nverify: read\n\tschedule daily\n",
		".status/nodes/n1/jobs.cfg": "state: failed\nresult backup-3f9a on n1: failed: no space\ncannot run read on n1: no storage\n",
	}))}
	all, err := o.scheduledJobs(t.Context(), nil)
	var got []string
	for _, f := range all {
		got = append(got, f.Text)
	}
	want := []string{"The last run of job backup-3f9a (Nächtlich) on n1 failed: no space", "Job read on n1 cannot run: no storage"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}

func TestABackupIsLateOnlyIfNoNewerOneCanExist(t *testing.T) {
	daily, err := calendar.Parse("02:00 UTC")
	if err != nil {
		t.Fatal(err)
	}
	ago := func(hours time.Duration) time.Time { return now.Add(-hours * time.Hour) }
	s := &Snapshot{Now: now, Guests: map[uint32]layout.Guest{}}
	for _, c := range []struct {
		newest, firstSeen time.Time
		isComplete        bool
		want              string
	}{
		{ago(10), ago(100), false, " -14"},
		{ago(58), ago(100), false, " 34"},
		{ago(58), ago(1), true, " 34"},
		{ago(58), ago(1), false, " -14?"}, // it has just migrated here from a node that is offline now
		{time.Time{}, ago(1), true, " -14?"},
		{time.Time{}, ago(40), true, " 34?"},
	} {
		if got := describe(lateness(s, problem.Problem{}, daily, c.newest, c.firstSeen, c.isComplete)); got != c.want {
			t.Errorf("%+v: got %q hours", c, got)
		}
	}
}

func TestStoppedGuestsAreReadInTurnsUnlessTheyWereStarted(t *testing.T) {
	tree, s := pvefs.At(t.TempDir()), &Snapshot{Guests: map[uint32]layout.Guest{}}
	save := func(name, text string) {
		path := tree.Path(name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for vmid := uint32(100); vmid < 200; vmid++ {
		s.Guests[vmid] = layout.Guest{VMID: vmid, Node: "n1", Kind: layout.QEMU}
		save(".status/"+s.Guests[vmid].Path(), "state: applied\nguest: stopped\n")
	}
	check := &guestCheck{Options: Options{Tree: tree, Node: "n1"}}
	expect := func(when string, rounds, want int) {
		t.Helper()
		var all []problem.Finding
		for range rounds {
			all, _ = check.look(t.Context(), s) // it never fails
		}
		if len(all) != want {
			t.Errorf("%s: got %d findings, want %d", when, len(all), want)
		}
	}
	expect("at rest", roundsAfterStop, 0)
	for vmid := uint32(100); vmid < 100+usualTurns; vmid++ { // one of each turn
		save(layout.PowerPath(vmid), "running\n")
		save(".status/"+s.Guests[vmid].Path(), "state: failed\nguest: crashed\n")
	}
	expect("in the round after the crashes", 1, usualTurns)
	for vmid := uint32(150); vmid < 200; vmid++ {
		save(".status/"+s.Guests[vmid].Path(), "state: applied\nguest: stopped\nwarning: old\n")
	}
	expect("in the round after the warnings", 1, usualTurns+50/usualTurns)
	expect("after all turns", usualTurns-1, usualTurns+50)
}
