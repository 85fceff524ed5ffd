package verbs

import (
	"fmt"
	"os/exec"
	"testing"
	"time"

	"etcpve/agents/backup"
	"etcpve/agents/guest/power"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/replicate"
	"etcpve/fixtures/system"
)

// newVMWithAgent boots Linux with a real qemu-ga as VM 100, on a disk that can have snapshots.
func newVMWithAgent(t *testing.T, agent string) *scene {
	if _, err := exec.LookPath("qemu-ga"); err != nil {
		t.Skip("boots a guest with qemu-ga: ", err)
	}
	n := newNode(t)
	n.linux(100, "agent: "+agent, "virtio0: "+n.disk(100, "raw"))
	race{n, "a/images/100/vm-100-disk-0.raw"}.sh(agentDisk)
	n.do(Move, 100, "disk", "virtio0", "storage", "other", "format", "qcow2", "delete", "1")
	n.do(Start, 100)
	n.shell(100, "[ -b /dev/vda ] && mkdir /a && modprobe -a crc32c_generic ext4 && mount /dev/vda /a && sh /a/start && echo pre''pared", "prepared")
	n.awaitFreeze("thawed")
	return n
}

// askAgent runs a command of the agent in VM 100.
func (n *scene) askAgent(command string, result any) error {
	c, err := agentchannel.Dial(n.Context(), n.RunDir+"/100.qga")
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Run(n.Context(), command, nil, result)
}

func TestTheGuestsClockIsSetWhenItContinues(t *testing.T) {
	system.Test(t)
	n := newVMWithAgent(t, "1,sync-time-on-resume=1")
	n.shell(100, "mkdir -p /sbin; ln -sf $(which busybox) /sbin/hwclock; echo lin''ked", "linked") // the agent needs it to set the time
	check := func(what string, wantSet bool, do func()) {
		t.Helper()
		n.shell(100, "date -s 2001-01-01 && echo ske''wed", "skewed")
		do()
		n.status(100, "running")
		n.until("the agent's last step", func() bool { return n.Said(100).Value("guest") == "running" })
		var nanoseconds int64
		n.until(fmt.Sprintf("%s: a clock that is set: %v", what, wantSet), func() bool {
			return n.askAgent("guest-get-time", &nanoseconds) == nil && time.Since(time.Unix(0, nanoseconds)).Abs() < time.Hour == wantSet
		})
	}
	pause := func() {
		n.do(Suspend, 100)
		n.until("the pause", func() bool { return n.Said(100).Value("guest") == "paused" })
	}
	check("a resume", true, func() { pause(); n.do(Resume, 100) })
	check("a resume that says no", false, func() { pause(); n.do(Resume, 100, "sync-time-on-resume", "0") })
	check("the power file", true, func() { pause(); n.must(power.Write(n.Tree, 100, power.Running)) })
	check("hibernation", true, func() { n.do(Suspend, 100, "todisk", "1"); n.do(Start, 100) })
	check("a backup", true, func() { n.do(backup.Task, 100, "vmid", "100", "mode", "suspend") })
	check("a snapshot", true, func() { n.do(Snapshot, 100, "snapname", "skewed", "vmstate", "1") })
	check("a rollback", true, func() { n.do(Rollback, 100, "snapname", "skewed") })
	check("a rollback that says no", false, func() { n.do(Rollback, 100, "snapname", "skewed", "sync-time-on-resume", "0") })
}

func TestReplicationFreezesUnlessItsJobSkipsThat(t *testing.T) {
	system.Test(t)
	n := newVMWithAgent(t, "1")
	for freezes, want := range map[bool]string{true: "frozen", false: "thawed"} {
		tracker := replicate.Track(n.Job(100, nil, nil), freezes, func(string) string { return t.TempDir() }, t.Logf)
		n.must(tracker.Hold(t.Context(), nil, false, func() error {
			n.awaitFreeze(want)
			return nil
		}))
		n.awaitFreeze("thawed")
	}
}
