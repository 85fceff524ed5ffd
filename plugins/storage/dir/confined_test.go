package dir_test

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/confine"
	"etcpve/agents/storage"
	"etcpve/agents/storage/image"
	"etcpve/agents/storage/storagetest"
)

func TestImagesThatNameOtherFilesAreRefused(t *testing.T) {
	c, root := newCatalog(t)
	ctx, marker := t.Context(), storagetest.NewMarker(t)
	target, err := c.Alloc(ctx, "one", storage.Request{VMID: 101, Format: "raw", Bytes: 1 << 20})
	steps{t}.must("alloc", err)
	for prefix, dir := range map[string]string{"one:100/": "a/images/100", "one:import/": "a/import"} {
		for _, name := range marker.Images(filepath.Join(root, dir)) {
			volume := prefix + name
			if err := c.Fill(ctx, storage.Copying{From: volume}, target.String()); !errors.Is(err, image.ErrForeign) {
				t.Errorf("copy of %s: %v", volume, err)
			}
			_, _, imported := c.Source(ctx, volume)
			for what, err := range map[string]error{
				"import": imported, "resize": c.Resize(ctx, volume, 2<<20), "snapshot": c.Snapshot(ctx, volume, "one"),
				"export": c.Export(ctx, volume, storage.Stream{Format: "raw+size"}, io.Discard),
			} {
				if err == nil {
					t.Errorf("%s of %s is done", what, volume)
				}
			}
		}
	}
	marker.CheckUntouched()
}

func TestBackingFilesAreFollowedWithinTheGuestAndToBases(t *testing.T) {
	c, root := newCatalog(t)
	images := filepath.Join(root, "a/images")
	for _, name := range []string{"100/vm-100-disk-1.raw", "101/vm-101-disk-0.raw", "101/base-101-disk-1.raw", "../../b/images/101/base-101-disk-1.raw"} {
		path := filepath.Join(images, name)
		steps{t}.must("write", errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, make([]byte, 1<<20), 0o600)))
	}
	for backing, followed := range map[string]bool{
		"raw vm-100-disk-1.raw": true, "raw ../101/base-101-disk-1.raw": true, "raw " + images + "/101/base-101-disk-1.raw": true,
		"raw ../101/vm-101-disk-0.raw": false, "raw ../../../b/images/101/base-101-disk-1.raw": false, "raw .": false,
		"qcow2 vm-100-disk-1.raw": false, "qcow2 ../101/base-101-disk-1.raw": false, "raw link/../vm-100-disk-1.raw": false,
		"raw file:vm-100-disk-1.raw": false, `raw json:{"driver":"file","filename":"vm-100-disk-1.raw"}`: false,
		`raw json:{"driver":"raw","file":{"driver":"nbd","server":{"type":"unix","path":"/run/restore-101"}}}`: false,
	} {
		format, name, _ := strings.Cut(backing, " ")
		steps{t}.must("create", exec.Command("qemu-img", "create", "-q", "-u", "-f", "qcow2", "-F", format, "-b", name, images+"/100/vm-100-disk-0.qcow2", "1M").Run())
		if _, err := c.Blockdev("one:100/vm-100-disk-0.qcow2", ""); followed && err != nil || !followed && !errors.Is(err, image.ErrForeign) {
			t.Errorf("backing file %s: %v, want it followed: %t", backing, err, followed)
		}
	}
}

// Convert gets its source here without a look at the header.
func TestConfinementAloneKeepsQEMUImgFromFilesThatImagesName(t *testing.T) {
	if err := confine.Unavailable(); err != nil {
		t.Skip(err)
	}
	c, root := newCatalog(t)
	marker, dir := storagetest.NewMarker(t), filepath.Join(root, "a/images/100")
	target, err := c.Alloc(t.Context(), "one", storage.Request{VMID: 101, Format: "raw", Bytes: 1 << 20})
	steps{t}.must("alloc", err)
	for _, name := range marker.Images(dir) {
		path := filepath.Join(dir, name)
		source := storage.Blockdev{Format: filepath.Ext(name)[1:], Path: path, Node: map[string]any{"driver": "file", "filename": path}}
		if err := c.Convert(t.Context(), source, target.String(), 0, nil); err == nil || !strings.Contains(err.Error(), marker.Path+"': Permission denied") {
			t.Errorf("copy of %s: %v", name, err)
		}
		marker.CheckUntouched()
		steps{t}.must("unconfined copy", exec.Command("qemu-img", "convert", "--image-opts", source.ImageOpts(), filepath.Join(t.TempDir(), "copy")).Run())
		if !marker.Opened() {
			t.Errorf("%s does not lead to the marker: the test proves nothing", name)
		}
	}
}
