package qm

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/fetch/fetchtest"
)

// TestImagesAreImportedAsTheyArePublished by name, by URL and from compressed files.
func TestImagesAreImportedAsTheyArePublished(t *testing.T) {
	p := newPlace(t)
	mirror, url := fetchtest.Mirror(t, p.Tree)
	content := bytes.Repeat([]byte(fmt.Sprintf("%-512s", "cloud")), 2048)
	must(t, os.WriteFile(filepath.Join(mirror, "box.raw"), content, 0o644))
	script := exec.Command("sh", "-ec", `qemu-img convert -f raw -O qcow2 box.raw box.img; xz -k box.img; gzip -k box.raw; head -c 100 box.img.xz >cut.img.xz
		qemu-img create -q -f qcow2 -F raw -b "$PWD/box.raw" above.qcow2; gzip above.qcow2`)
	script.Dir = mirror
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	sum := func(name string) string {
		published, err := os.ReadFile(filepath.Join(mirror, name))
		must(t, err)
		return fmt.Sprintf("sha256:%x", sha256.Sum256(published))
	}
	entry := func(name, file, checksum string) string {
		return fmt.Sprintf("image: %s\n\turl %s/%s\n\tchecksum %s\n\n", name, url, file, checksum)
	}
	list := entry("box/1", "box.img", sum("box.img")) + entry("box/2", "box.img.xz", sum("box.img.xz")) + entry("box/3", "box.img", sum("box.raw")) +
		entry("box/4", "above.qcow2.gz", sum("above.qcow2.gz"))
	must(t, os.WriteFile(p.Tree.Path("cloud-images.cfg"), []byte(list), 0o644))

	const create = "create %d --scsi0 local:0,import-from="
	for i, c := range []struct{ command, refusal string }{
		{create + "box/1", ""},
		{create + "box/2", ""},
		{create + "box/3,checksum=" + sum("box.img"), ""},
		{create + url + "/box.raw.gz,checksum=" + sum("box.raw.gz"), ""},
		{create + mirror + "/box.img.xz", ""},
		{"import %d " + mirror + "/box.raw.gz --storage local", ""},
		{create + "box/3", "checksum mismatch"},
		{create + "box/1,checksum=" + sum("box.raw"), "checksum mismatch"},
		{create + "box/4", "backing file"},
		{create + "box/5", "there is no cloud image 'box/5'"},
		{create + mirror + "/cut.img.xz", "decompress"},
		{"import %d " + mirror + "/above.qcow2.gz --storage local", "backing file"},
	} {
		command := fmt.Sprintf(c.command, 400+i)
		got := p.qm(t, command)
		disks, err := filepath.Glob(filepath.Join(storagePath(t, p), fmt.Sprintf("images/%d/*", 400+i)))
		must(t, err)
		if c.refusal != "" {
			if strings.HasSuffix(got, "\n0") || !strings.Contains(got, c.refusal) || disks != nil {
				t.Errorf("qm %s: got %q and the disks %v, want %q and none", command, got, disks, c.refusal)
			}
			continue
		}
		if !strings.HasSuffix(got, "\n0") || len(disks) != 1 {
			t.Fatalf("qm %s: got %q and the disks %v, want one disk", command, got, disks)
		}
		if disk, err := os.ReadFile(disks[0]); err != nil || !bytes.Equal(disk, content) {
			t.Errorf("qm %s: the disk differs from the image (%v)", command, err)
		}
	}
}
