package qemu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/guest/power"
	"etcpve/agents/kit/confine"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/storage"
	"etcpve/agents/storage/storagetest"
)

func needsLandlock(t *testing.T) {
	if err := confine.Unavailable(); err != nil {
		t.Skip(err)
	}
}

// unchecked finds volumes as if no rule for images existed: no header is looked at.
type unchecked struct {
	Volumes
	images string
}

func (u unchecked) Resolve(_ context.Context, id string) (cmdline.Volume, error) {
	path := filepath.Join(u.images, "images", strings.TrimPrefix(id, "local:"))
	return cmdline.Volume{Path: path, Format: filepath.Ext(path)[1:], Content: storage.Images}, nil
}

// awaitError waits for an error in the status that has a text.
func (n *node) awaitError(text string) {
	n.Helper()
	n.await("an error with "+text, func() bool { return strings.Contains(n.status("error"), text) })
}

func (n *node) monitorLine(line string) (said string) {
	n.Helper()
	m, err := monitor.Dial(n.Context(), cmdline.RunFile(n.run, 100, "qmp"))
	n.must(err)
	defer m.Close()
	said, err = m.Line(n.Context(), line)
	n.must(err)
	return said
}

func TestConfinementAloneKeepsQEMUFromFilesThatImagesName(t *testing.T) {
	needsLandlock(t)
	n := newNode(t)
	n.volumes = func(real Volumes) Volumes { return unchecked{real, n.images} }
	marker := storagetest.NewMarker(t)
	images := marker.Images(filepath.Join(n.images, "images/100"))
	n.begin()
	for _, name := range images {
		drive := "scsi0: local:100/" + name
		n.conf(append(small, drive)...)
		n.power(power.Running)
		n.await(name+" to fail at the start", func() bool {
			said := n.status("error")
			return strings.Contains(said, name) && strings.Contains(said, marker.Path+"': Permission denied")
		})
	}
	n.conf(small...)
	n.awaitStatus("guest", "running")
	for i, name := range images {
		n.conf(append(small, fmt.Sprintf("scsi%d: local:100/%s", i, name))...)
		n.awaitError(fmt.Sprintf("scsi%d: cannot hot-plug it: blockdev-add: ", i))
	}
	marker.CheckUntouched()

	// The same images do lead there when nothing confines QEMU.
	n.conf(append(small, "acpi: 0")...)
	n.power(power.Stopped)
	n.awaitStatus("guest", "stopped")
	n.conf(append(small, "args: -sandbox off", "scsi0: local:100/"+images[0])...)
	n.power(power.Running)
	n.awaitStatus("confinement", "unconfined (args: -sandbox may need any file of the node)")
	if !marker.Opened() {
		t.Error("an unconfined QEMU has not opened the marker: the test proves nothing")
	}
}

func TestVMReachesOnlyItsOwnFiles(t *testing.T) {
	needsLandlock(t)
	n := newNode(t)
	other := filepath.Join(n.images, "images/101/vm-101-disk-0.raw")
	n.must(os.MkdirAll(filepath.Dir(other), 0o755))
	n.must(os.WriteFile(other, make([]byte, 1<<20), 0o600))
	n.image("vm-100-disk-1.raw")
	n.conf(append(small, "scsi0: "+n.image("vm-100-disk-0.raw"))...)
	n.power(power.Running)
	n.begin()
	n.awaitStatus("guest", "running")
	if got := n.status("confinement"); got != "landlock, seccomp" {
		t.Errorf("confinement: %s", got)
	}
	for _, path := range []string{other, filepath.Join(n.images, "images/100/vm-100-disk-1.raw"), filepath.Join(n.run, "100.json"), n.tree.Path("storage.cfg")} {
		if said := n.monitorLine("drive_add 0 if=none,format=raw,readonly=on,file=" + path); !strings.Contains(said, "Permission denied") {
			t.Errorf("QEMU opens %s: %q", path, said)
		}
	}
	dump := cmdline.PrivateFile(n.run, 100, "memory")
	if said := n.monitorLine(`pmemsave 0 16 "` + dump + `"`); said != "" {
		t.Errorf("QEMU cannot write to its own directory: %s", said)
	}
	core := filepath.Join(t.TempDir(), "core")
	said := n.monitorLine("dump-guest-memory -z " + core)
	if info, err := os.Stat(core); err != nil || info.Size() == 0 {
		t.Errorf("dump-guest-memory has written nothing: %s, %v", said, err)
	}
	status, err := os.ReadFile("/proc/" + n.status("pid") + "/status")
	if n.must(err); !bytes.Contains(status, []byte("NoNewPrivs:\t1")) || !bytes.Contains(status, []byte("Seccomp:\t2")) {
		t.Errorf("QEMU has no seccomp filter:\n%s", status)
	}

	n.must(record.Dir(n.run).Update(100, func(r *record.Record) { r.Confinement = "" }))
	n.conf(append(small, "name: old", "scsi0: local:100/vm-100-disk-0.raw")...)
	n.awaitStatus("confinement", "unconfined (started by an earlier release; restart or migrate the VM)")
}

func TestUnfitVolumesAreRefusedAtStartAndHotPlug(t *testing.T) {
	n := newNode(t)
	n.write("storage.cfg", "dir: local\n\tpath "+n.images+"\n\tcontent images,iso,vztmpl,backup,import,snippets\n")
	marker := storagetest.NewMarker(t)
	refusals := map[string]string{n.image("vm-100-disk-0.raw") + ",format=qcow2": "has the format 'raw', not 'qcow2'"}
	for _, name := range marker.Images(filepath.Join(n.images, "images/100")) {
		refusals["local:100/"+name] = "the image names the file '" + marker.Path + "'"
	}
	for volume, path := range map[string]string{
		"iso/a.iso": "template/iso/a.iso", "vztmpl/t.tar.gz": "template/cache/t.tar.gz", "import/a.raw": "import/a.raw",
		"backup/vzdump-qemu-100-2026_01_01-00_00_00.vma": "dump/vzdump-qemu-100-2026_01_01-00_00_00.vma", "snippets/s": "snippets/s",
	} {
		path = filepath.Join(n.images, path)
		n.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, make([]byte, 1<<16), 0o600)))
		content, _, _ := strings.Cut(volume, "/")
		refusals["local:"+volume] = "has the content type '" + content + "' and cannot be used as a disk"
	}
	refusals["local:iso/a.iso"] = "explicit 'media=cdrom' is required for iso images"
	n.begin()
	slot := 0
	tryAll := func() {
		for drive, want := range refusals {
			slot++
			n.conf(append(small, fmt.Sprintf("scsi%d: %s", slot, drive))...)
			n.power(power.Running)
			n.await(drive+" to be refused", func() bool {
				said := n.status("error")
				return strings.Contains(said, fmt.Sprintf("scsi%d: ", slot)) && strings.Contains(said, want)
			})
		}
	}
	tryAll()
	n.conf(small...)
	n.awaitStatus("guest", "running")
	tryAll()
	marker.CheckUntouched()

	n.conf(append(small, "scsi0: local:iso/a.iso,media=cdrom", "scsi1: local:iso/a.iso,ro=1")...)
	n.settled()
}

func TestImagesOfRootKeepTheirOtherFiles(t *testing.T) {
	n := newNode(t)
	dir := filepath.Join(n.images, "images/100")
	n.must(os.MkdirAll(dir, 0o755))
	elsewhere := t.TempDir()
	for _, args := range [][]string{
		{"-f", "vmdk", "-o", "subformat=monolithicFlat", dir + "/vm-100-disk-0.vmdk", "1M"},
		{"-f", "raw", elsewhere + "/golden", "1M"},
		{"-f", "qcow2", "-F", "raw", "-b", "golden", elsewhere + "/one.qcow2"},
		{"-f", "qcow2", "-F", "raw", "-b", "golden", elsewhere + "/two.img"},
		{"-f", "qcow2", "-o", "data_file=" + elsewhere + "/data", elsewhere + "/three.qcow2", "1M"},
	} {
		n.must(exec.Command("qemu-img", append([]string{"create", "-q"}, args...)...).Run())
	}
	started := slices.Concat(small, []string{"scsi0: local:100/vm-100-disk-0.vmdk", "scsi1: " + elsewhere + "/one.qcow2"})
	n.conf(started...)
	n.power(power.Running)
	n.begin()
	n.awaitStatus("guest", "running")
	n.conf(append(started, "scsi2: "+elsewhere+"/two.img,format=qcow2", "scsi3: "+elsewhere+"/three.qcow2")...)
	n.settled()
	if d := n.devices(); !d["scsi2"] || !d["scsi3"] {
		t.Errorf("devices %v", d)
	}
	if said := n.monitorLine("info block"); !strings.Contains(said, elsewhere+"/two.img") {
		t.Errorf("info block does not show the path of scsi2:\n%s", said)
	}
}

func TestFailedMediumChangeKeepsTheOldMedium(t *testing.T) {
	n := newNode(t)
	broken := n.image("vm-100-disk-1.qcow2") // all zeros
	n.conf(append(small, "ide2: "+n.image("vm-100-disk-0.raw")+",media=cdrom")...)
	n.power(power.Running)
	n.begin()
	n.awaitStatus("guest", "running")
	n.conf(append(small, "ide2: "+broken+",media=cdrom")...)
	n.awaitError("not in qcow2 format")
	n.await("the old medium", func() bool { b := n.block("ide2"); return b.Inserted != nil && !b.TrayOpen })
}
