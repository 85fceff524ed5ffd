package verbs

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"etcpve/agents/guest/job"
)

func TestFsckRepairsAStoppedContainer(t *testing.T) {
	p := newPlace(t)
	p.do("vzcreate", 0, map[string]string{"ostemplate": "here:vztmpl/box.tar.gz", "rootfs": "here:0.05", "mp0": "here:0,mp=/dir", "start": "1"})
	for device, want := range map[string]string{"rootfs": "active container", "mp0": "is a directory volume", "mp1": "has no mp1"} {
		if err := p.ask(Fsck, 0, map[string]string{"device": device}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", device, err, want)
		}
	}
	p.do("vzstop", 0, nil)
	image := fmt.Sprintf("%s/here/images/%d/vm-%[2]d-disk-0.raw", p.root, p.first)
	isClean := func() bool { return exec.Command("e2fsck", "-fn", image).Run() == nil }

	p.command("mkfs.ext4", "-qF", "-O", "^metadata_csum", image) // without mmp, for which each check waits ten seconds
	p.command("debugfs", "-w", "-R", "set_inode_field lost+found links_count 999", image)
	p.do(Fsck, 0, nil)
	if isClean() {
		t.Fatal("the file system is marked clean, but a check without force has repaired it")
	}
	p.do(Fsck, 0, map[string]string{"force": "1"})
	if !isClean() {
		t.Error("the file system still has errors")
	}

	// e2fsck leaves this number in the block of the multiple-mount protection while it runs.
	p.command("tune2fs", "-O", "mmp", image)
	p.command("sh", "-c", `printf '\120\115\115\342' | dd of="$0" bs=1 conv=notrunc seek=$(dumpe2fs -h "$0" |
		awk -F: '/^MMP block number/ {block=$2} /^Block size/ {size=$2} END {print block*size+4}')`, image)
	if err := p.ask(Fsck, 0, map[string]string{"force": "1"}); err == nil {
		t.Fatal("a volume with the mark of another check was checked")
	}
	if exec.Command("dumpe2fs", "-m", image).Run() == nil {
		t.Fatal("a check that has failed by itself has removed the mark of another")
	}
	if err := repairFsck(t.Context(), p.Job(p.first, map[string]string{job.BegunKey: "1"}, nil)); err != nil {
		t.Fatal(err)
	}
	p.command("dumpe2fs", "-m", image) // fails unless it can be mounted
}
