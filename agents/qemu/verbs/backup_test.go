package verbs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/backup"
	"etcpve/fixtures/system"
)

// archives are the backups of a VM on the storage "local", and what is being written.
func (n *scene) archives() (names []string) {
	n.Helper()
	entries, err := os.ReadDir(filepath.Join(n.images, "a/dump"))
	if err != nil && !os.IsNotExist(err) {
		n.Fatal(err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".log") && !strings.HasSuffix(e.Name(), ".series") {
			names = append(names, e.Name())
		}
	}
	return names
}

// logged is the log of the newest task of a type. The directories it may be in are named
// by the last digit of a time, which says nothing about which is newer.
func (n *scene) logged(kind string) string {
	n.Helper()
	found, err := filepath.Glob(filepath.Join(n.RunDir, "tasks/*/UPID:*:"+kind+":*"))
	n.must(err)
	if len(found) == 0 {
		return ""
	}
	text, err := os.ReadFile(slices.MaxFunc(found, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) }))
	n.must(err)
	return string(text)
}

// TestBackupHasOneMomentOfAGuestThatWrites lets a guest overwrite its disks while a
// slow backup reads them.
func TestBackupHasOneMomentOfAGuestThatWrites(t *testing.T) {
	system.Test(t)
	n := newNode(t)
	one, two := n.disk(100, "qcow2"), n.disk(100, "raw")
	for _, volume := range []string{one, two} {
		n.fillDisk(volume, "before")
	}
	n.linux(100, "scsihw: virtio-scsi-single", "scsi0: "+one+",iothread=1,size=64M", "virtio1: "+two+",iothread=1,size=64M", "scsi2: "+n.disk(100, "raw")+",backup=0")
	n.do(Start, 100)
	// Linux names SCSI disks in the order in which they answer, so sda may be scsi0 or scsi2.
	const scsi0 = "$(ls /sys/bus/scsi/devices/*:0:0:0/block 2>/dev/null)"
	n.shell(100, "[ -b /dev/vda ] && [ -b /dev/"+scsi0+" ] && echo pre''pared", "prepared")

	n.drop(backup.Task, 100, "vmid", "100", "storage", "local", "compress", "zstd", "bwlimit", "4096", "notes-template", "{{guestname}} of {{node}}")
	n.until("the moment", func() bool { return strings.Contains(n.logged(backup.Task), "started backup task") })
	n.shell(100, "for d in "+scsi0+" vda; do dd if=/dev/zero of=/dev/$d bs=1M count=16 conv=fsync 2>/dev/null; done; echo over''written", "overwritten")
	n.until("the end", func() bool { return strings.Contains(n.claimed(backup.Task), "\nstatus: ") })
	log := n.logged(backup.Task)
	for _, line := range []string{"INFO: include disk 'scsi0' '" + one + "' 64M", "INFO: exclude disk 'scsi2'", "INFO: backup mode: snapshot", "INFO: Finished Backup of VM 100 (00:", "INFO: Backup job finished successfully"} {
		if !strings.Contains(log, line) {
			t.Errorf("the log has no %q:\n%s", line, log)
		}
	}
	n.has(100, "!lock:")
	all := n.archives()
	if len(all) != 2 || !strings.HasSuffix(all[0], ".vma.zst") || all[1] != all[0]+".notes" {
		t.Fatalf("%q", all)
	}
	if notes, err := os.ReadFile(filepath.Join(n.images, "a/dump", all[1])); strings.TrimSpace(string(notes)) != "VM 100 of n1" || err != nil {
		t.Errorf("notes %q, %v", notes, err)
	}
	n.do(Restore, 101, "archive", "local:backup/"+all[0], "storage", "other")
	n.has(101, "scsi0: other:101/vm-101-disk-0.qcow2,iothread=1,size=64M", "virtio1: other:101/vm-101-disk-1.raw,iothread=1,size=64M", "!scsi2:", "!lock:")
	n.reads("other:101/vm-101-disk-0.qcow2", "before")
	n.reads("other:101/vm-101-disk-1.raw", "before")
	n.reads(one, "\x00")
	n.reads(two, "\x00")
	n.letGo(100)

	// Switched off before, it goes on by itself.
	n.do(backup.Task, 100, "vmid", "100", "mode", "stop", "stopwait", "2")
	n.status(100, "running")
	n.shell(100, "head -c 4 /dev/"+scsi0+" | tr '\\0' z; echo", "zzzz")
	n.letGo(100)
}

// letGo requires that nothing of a backup is left in QEMU.
func (n *scene) letGo(vmid uint32) {
	n.Helper()
	var nodes []struct {
		Name string `json:"node-name"`
	}
	n.must(n.Command(n.Context(), vmid, "query-named-block-nodes", map[string]any{"flat": true}, &nodes))
	for _, node := range nodes {
		if strings.HasPrefix(node.Name, "backup-") {
			n.Errorf("QEMU still has %s", node.Name)
		}
	}
}

// TestBackupInEveryMode backs up a VM that runs, stands still, is switched off before, or
// does not run at all, and keeps two backups of it.
func TestBackupInEveryMode(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("name", "web", "scsi0", "local:0.01", "onboot", "1")...)
	n.fillDisk("local:100/vm-100-disk-0.raw", "one")
	for _, c := range []struct{ running, mode, compress, want string }{
		{"stopped", "snapshot", "0", "backup mode: stop"},
		{"running", "snapshot", "gzip", "backup mode: snapshot"},
		{"running", "suspend", "lzo", "backup mode: suspend"},
	} {
		if now, err := n.Status(n.Context(), 100); err != nil || now != c.running {
			n.do(Start, 100)
		}
		log := n.do(backup.Task, 100, "vmid", "100", "mode", c.mode, "compress", c.compress, "prune-backups", "keep-last=2")
		if !strings.Contains(log, c.want) || !strings.Contains(log, "archive file size:") || !regexp.MustCompile(`transferred 10\.\d MiB in [1-9]\d* seconds \(.*/s\)\n`).MatchString(log) {
			t.Errorf("%+v: log\n%s", c, log)
		}
		n.status(100, c.running)
		n.has(100, "!lock:")
	}
	// One that fails stops no other.
	n.refuse("job errors", backup.Task, 0, "vmid", "99999,100", "prune-backups", "keep-last=2")
	all := n.archives()
	if len(all) != 2 {
		t.Errorf("%q", all)
	}
	// Where none may go, there is no room for another.
	n.refuse("job errors", backup.Task, 100, "vmid", "100", "prune-backups", "keep-last=2", "remove", "0")
	if log := n.logged(backup.Task); !strings.Contains(log, "remove=0 forbids pruning") || !slices.Equal(n.archives(), all) {
		t.Errorf("%q, log\n%s", n.archives(), log)
	}
	log := n.do(backup.Task, 100, "vmid", "100", "prune-backups", "keep-last=3", "remove", "0", "ionice", "8", "performance", "max-workers=4,pbs-entries-max=9", "fleecing", "enabled=1,storage=other", "compress", "zstd")
	if len(n.archives()) != 3 {
		t.Errorf("%q, log\n%s", n.archives(), log)
	}
	n.refuse("fleecing: storage 'gone' does not exist", backup.Task, 100, "vmid", "100", "fleecing", "enabled=1,storage=gone")
	n.do(Restore, 101, "archive", "local:backup/"+all[1], "unique", "1")
	n.has(101, "name: web", "onboot: 1", "!unused")
	n.reads("local:101/vm-101-disk-0.raw", "one")
	n.letGo(100)
}

// TestKilledBackupLeavesTheGuestAsItWas kills the agents while an archive is written.
func TestKilledBackupLeavesTheGuestAsItWas(t *testing.T) {
	n := newNode(t)
	n.end()
	kill := n.spawn()
	n.do(Create, 100, blank("scsi0", "local:0.05")...)
	n.fillDisk("local:100/vm-100-disk-0.raw", "one")
	n.do(Start, 100)
	n.drop(backup.Task, 100, "vmid", "100", "bwlimit", "64")
	n.until("the moment", func() bool { return strings.Contains(n.logged(backup.Task), "started backup task") })
	n.has(100, "lock: backup")
	kill()
	n.spawn()
	n.until("the end of the task", func() bool { return strings.Contains(n.claimed(backup.Task), "\nstatus: ") })
	n.has(100, "!lock:")
	if left := n.archives(); len(left) != 0 {
		t.Errorf("left behind: %q", left)
	}
	n.status(100, "running")
	n.letGo(100)
}

// TestFullScratchEndsTheBackupAlone lets a guest overwrite more than there is room for.
func TestFullScratchEndsTheBackupAlone(t *testing.T) {
	system.Test(t)
	n := newNode(t)
	scratch := t.TempDir()
	if err := syscall.Mount("tmpfs", scratch, "tmpfs", 0, "size=2m"); err != nil {
		t.Skip(err)
	}
	defer func() { n.must(syscall.Unmount(scratch, 0)) }()
	disk := n.disk(100, "raw")
	path, err := n.Catalog.Path(disk)
	n.must(err)
	n.must(os.WriteFile(path, bytes.Repeat([]byte("before"), 64<<20/6+1)[:64<<20], 0o600))
	n.linux(100, "scsi0: "+disk+",size=64M")
	n.do(Start, 100)
	n.shell(100, "[ -b /dev/sda ] && echo pre''pared", "prepared")
	n.drop(backup.Task, 100, "vmid", "100", "bwlimit", "64", "tmpdir", scratch) // so slow that the guest overtakes it on any machine
	n.until("the moment", func() bool { return strings.Contains(n.logged(backup.Task), "started backup task") })
	n.shell(100, "(tr '\\0' x </dev/zero | head -c 16777216 >/dev/sda; sync) & echo beg''un", "begun")
	n.until("the end", func() bool { return strings.Contains(n.claimed(backup.Task), "\nstatus: ") })
	if log := n.logged(backup.Task); !strings.Contains(log, "set a tmpdir with more free space") {
		t.Errorf("the log does not say what to do:\n%s", log)
	}
	if left := n.archives(); len(left) != 0 {
		t.Errorf("left behind: %q", left)
	}
	n.has(100, "!lock:")
	n.status(100, "running")
	n.shell(100, "head -c 4 /dev/sda; echo", "xxxx")
	n.letGo(100)
}

// TestHookScriptSeesEveryPhase, and one that fails leaves the guest running.
func TestHookScriptSeesEveryPhase(t *testing.T) {
	n := newNode(t)
	n.do(Create, 100, blank("name", "web", "scsi0", "local:0.01")...)
	n.do(Start, 100)
	script := filepath.Join(t.TempDir(), "hook")
	n.must(os.WriteFile(script, []byte(`#!/bin/sh
printf '%s ' "$1" >>"$0.$STOREID"
[ "$1" != backup-end ] || echo "hook: $2 $3 $VMTYPE $HOSTNAME ${DUMPDIR##*/} $(ls "$TARGET" "$LOGFILE" | wc -l)"
[ "$1 $2" != "pre-restart suspend" ]
`), 0o700))
	saw := func(storage, want string) {
		t.Helper()
		got, err := os.ReadFile(script + "." + storage)
		if n.must(errors.Join(err, os.Remove(script+"."+storage))); string(got) != want {
			t.Errorf("phases %q, want %q", got, want)
		}
	}
	if log := n.do(backup.Task, 100, "vmid", "100", "script", script); !strings.Contains(log, "hook: snapshot 100 qemu web dump 2") {
		t.Error(log)
	}
	saw("local", "job-init job-start backup-start pre-stop pre-restart post-restart backup-end log-end job-end ")
	n.refuse("job errors", backup.Task, 100, "vmid", "100", "script", script, "mode", "suspend")
	saw("local", "job-init job-start backup-start pre-stop pre-restart post-restart backup-abort log-end job-end ")
	n.status(100, "running")
	n.letGo(100)
	if _, err := n.task(backup.Task, 100, "vmid", "100", "script", script, "storage", "other"); err == nil {
		t.Error("a storage of disks takes backups")
	}
	saw("other", "job-init job-abort ")

	n.must(errors.Join(os.MkdirAll(n.Tree.Path("ha"), 0o755), n.Write(n.Context(), "ha/resources.cfg", "vm: 100\n")))
	if log, _ := n.task(backup.Task, 100, "vmid", "100", "mode", "stop"); !strings.Contains(log, "HA managed") {
		t.Error(log)
	}
}

// TestFirmwareStateAndTemplatesComeBack from the backup of a VM that runs, and of its template.
func TestFirmwareStateAndTemplatesComeBack(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank("memory", "128", "bios", "ovmf", "efidisk0", "local:1,efitype=4m", "tpmstate0", "local:1,version=v2.0", "scsi0", "local:0.01")...)
	n.do(Start, 100)
	n.do(Suspend, 100) // its firmware would write
	for i, target := range []string{"local", "vault"} {
		n.do(backup.Task, 100, "vmid", "100", "storage", target)
		all, err := n.Catalog.List(n.Context(), target, "backup", 100)
		n.must(err)
		n.do(Restore, uint32(101+i), "archive", target+":"+all[0].Name)
		race{scene: n}.sh(fmt.Sprintf(`sums() { md5sum a/images/$1/* | cut -c-32 | sort; }; ls -l a/images/*; [ "$(sums 100)" = "$(sums %d)" ]`, 101+i))
	}
	n.do(Template, 101)
	n.do(backup.Task, 101, "vmid", "101", "storage", "vault")
	n.do(Restore, 103, "archive", n.snapshots()[1])
	n.has(103, "template: 1", "scsi0: local:103/base-103-")
	n.do(Destroy, 101) // base volumes are immutable
	n.do(Destroy, 103)
}

func TestAMistakeInTheNotesCostsNoBackup(t *testing.T) {
	n := newNode(t)
	n.vault()
	n.do(Create, 100, blank()...)
	for _, target := range []string{"local", "vault"} {
		log := n.do(backup.Task, 100, "vmid", "100", "storage", target, "notes-template", "{{name}}")
		all, err := n.Catalog.List(n.Context(), target, "backup", 100)
		if err != nil || len(all) != 1 || !strings.Contains(log, "'{{name}}' is none of") {
			t.Errorf("%s has %v, %v:\n%s", target, all, err, log)
		}
	}
}
