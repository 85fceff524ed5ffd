package storage

import (
	"strings"
	"testing"
	"time"
)

func TestFileNames(t *testing.T) {
	for _, c := range []struct {
		name string
		want Volume
		err  string
	}{
		{"100/web.raw", Volume{Content: Images, File: "web.raw", VMID: 100, Format: "raw"}, ""},
		{"100/base-1.qcow2", Volume{Content: Images, File: "base-1.qcow2", VMID: 100, Format: "qcow2", IsBase: true}, ""},
		{"7/base-7.qcow2/8/vm-8.qcow2", Volume{Content: Images, File: "vm-8.qcow2", VMID: 8, Format: "qcow2", Base: "base-7.qcow2", BaseVMID: 7}, ""},
		{"100/ct.subvol", Volume{Content: Images, File: "ct.subvol", VMID: 100, Format: "subvol"}, ""},
		{"rootdir/1234", Volume{Content: Rootdir, File: "1234", VMID: 1234}, ""},
		{"rootdir/web", Volume{}, "unable to parse directory volume name 'rootdir/web'"},
		{"iso/Old DOS.ISO", Volume{Content: ISO, File: "Old DOS.ISO", Format: "raw"}, ""},
		{"vztmpl/a.tar", Volume{Content: Vztmpl, File: "a.tar", Format: "raw"}, ""},
		{"backup/vzdump-lxc-9-x.tgz", Volume{Content: Backup, File: "vzdump-lxc-9-x.tgz", VMID: 9, Format: "raw"}, ""},
		{"backup/mine.vma", Volume{Content: Backup, File: "mine.vma", Format: "raw"}, ""},
		{"import/a b.ova/c d.raw", Volume{Content: Import, File: "a b.ova/c d.raw", Format: "ova+raw"}, ""},
		{"import/m.vmdk", Volume{Content: Import, File: "m.vmdk", Format: "vmdk"}, ""},
		{"100/web.iso", Volume{}, "unable to parse volume filename 'web.iso'"},
		{"100/snap-one-vm-100-disk-0.qcow2", Volume{}, "'snap-one-vm-100-disk-0.qcow2' is a snapshot filename, not a volume!"},
		{"100/snap-one.raw", Volume{Content: Images, File: "snap-one.raw", VMID: 100, Format: "raw"}, ""},
		{"snippets/a/b", Volume{}, "unable to parse directory volume name 'snippets/a/b'"},
		{"import/A.OVA/d/Win (x64).vmdk.gz", Volume{Content: Import, File: "A.OVA/d/Win (x64).vmdk.gz", Format: "ova+vmdk"}, ""},
		{"import/a.ova/../b.raw", Volume{}, "unable to parse directory volume name 'import/a.ova/../b.raw'"},
		{"import/a;b.raw", Volume{}, "unable to parse directory volume name 'import/a;b.raw'"},
		{"import/a.QCOW2", Volume{}, "unable to parse directory volume name 'import/a.QCOW2'"}, // an upload is checked by its ending
		{"nothing", Volume{}, "unable to parse directory volume name 'nothing'"},
	} {
		c.want.Name = c.name
		if c.err != "" {
			c.want.Name = ""
		}
		got, err := ParseFile(c.name)
		if text := ""; err != nil {
			if text = err.Error(); text != c.err {
				t.Errorf("%s: error %q; want %q", c.name, text, c.err)
			}
			continue
		}
		if c.err != "" || got != c.want {
			t.Errorf("%s: %+v; want %+v %s", c.name, got, c.want, c.err)
		}
	}
}

func TestBlockNames(t *testing.T) {
	zfs := BlockForm{Type: "zfs", Names: "vm|base|subvol|basevol", Bases: "base|basevol"}
	lvm := BlockForm{Type: "lvm", Names: "vm"}
	v, err := zfs.Parse("basevol-7-disk-0/subvol-8-disk-1")
	want := Volume{"basevol-7-disk-0/subvol-8-disk-1", Images, "subvol-8-disk-1", 8, "basevol-7-disk-0", 7, false, "subvol"}
	if err != nil || v != want {
		t.Errorf("%+v, %v; want %+v", v, err, want)
	}
	if v, err := zfs.Parse("base-9-disk-0"); err != nil || !v.IsBase || v.Format != "raw" {
		t.Errorf("%+v, %v", v, err)
	}
	for _, name := range []string{"base-9-disk-0", "base-9-disk-0/vm-8-disk-0", "vm-x-disk", "vm-8-a b", "../vm-8-disk-0"} {
		if v, err := lvm.Parse(name); err == nil || err.Error() != "unable to parse lvm volume name '"+name+"'" {
			t.Errorf("%s: %+v, %v", name, v, err)
		}
	}
}

func TestFreeNameIsLowest(t *testing.T) {
	names := []string{"vm-8-disk-0.qcow2", "base-8-disk-1.raw", "vm-9-disk-2", "vm-8-disk-3", "vm-8-state-x", "vm-88-disk-2"}
	if got, err := FreeName("vm", 8, ".raw", names); err != nil || got != "vm-8-disk-2.raw" {
		t.Errorf("%s, %v", got, err)
	}
}

func TestArchiveNames(t *testing.T) {
	a, err := ParseArchive("backup/vzdump-qemu-500-2024_02_29-01_02_03.vma.zst", time.UTC)
	if err != nil || !a.Standard || a.VMID != 500 || a.Created.Unix() != 1709168523 || a.Compression != "zst" || strings.Join(a.Decompressor, " ") != "zstd -q -d -c" {
		t.Errorf("%+v, %v", a, err)
	}
	if a.Log != "vzdump-qemu-500-2024_02_29-01_02_03.log" || a.Notes != "vzdump-qemu-500-2024_02_29-01_02_03.vma.zst.notes" {
		t.Errorf("%+v", a)
	}
	a, err = ParseArchive("/x/vzdump-lxc-golden.tar", time.UTC)
	if err != nil || a.Standard || a.Type != "lxc" || a.Format != "tar" || a.Compression != "" || a.Decompressor != nil {
		t.Errorf("%+v, %v", a, err)
	}
	a, err = ParseArchive("vzdump-qemu-500-x.vma.bz2", time.UTC)
	if err != nil || strings.Join(a.Decompressor, " ") != "bzcat -q" {
		t.Errorf("%+v, %v", a, err)
	}
	for _, name := range []string{"vzdump-qemu-500-2024_02_29-01_02_03.vma.xz", "vzdump-5.tar", "vzdump-lxc-.tar.gz.gz"} {
		if a, err := ParseArchive(name, time.UTC); err == nil && a.Standard {
			t.Errorf("%s: %+v", name, a)
		}
	}
}

func TestUse(t *testing.T) {
	rights := map[string]bool{"/storage/st Datastore.AllocateSpace": true, "/vms/5 VM.Backup": true}
	can := func(path, privilege string) bool { return rights[path+" "+privilege] }
	for _, c := range []struct {
		volume, content string
		vmid            uint32
		ok              bool
	}{
		{"st:iso/a.iso", ISO, 0, true},
		{"st:iso/a.iso", Images, 0, false},
		{"xx:iso/a.iso", ISO, 0, false},
		{"st:5/vm-5.raw", Rootdir, 5, true},
		{"st:5/vm-5.raw", "", 6, false},
		{"st:backup/vzdump-lxc-5-a.tar", "", 6, true},
		{"st:backup/vzdump-lxc-6-a.tar", "", 5, false},
		{"st:snippets/a", "", 5, false},
		{"/dev/sda", "", 5, false},
	} {
		if err := CheckUse(c.volume, ParseFile, c.content, c.vmid, false, can); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestConfigs(t *testing.T) {
	all, warnings := ParseConfigs("nfs: broken\n\tserver x\n\tpath /x\n\nnfs: nas\n\tpath /mnt/pve/nas\n\tserver 192.0.2.1\n\texport /x\n\tnodes a,b\n\tcontent images,iso\n\n" +
		"dir: dd\n\tpath /d\n\tdisable\n\tcontent-dirs iso=my/isos\n\tmax-protected-backups 9\n\nfuture: ff\n\tkey value\n")
	if len(warnings) != 1 || !strings.Contains(strings.Join(warnings, ""), "line 3 (skip section 'broken')") {
		t.Errorf("%q", warnings)
	}
	if len(all) != 4 || all[0].ID != "local" {
		t.Fatalf("%v %q", len(all), warnings)
	}
	nas, d := all[1], all[2]
	if nas.Path() != "/mnt/pve/nas" || !nas.Shared() || nas.OnNode("c") || !nas.OnNode("b") || !nas.Enabled() {
		t.Errorf("nas: %+v", nas)
	}
	if err := nas.Keeps(Backup); err == nil || err.Error() != "storage 'nas' does not support content-type 'backup'" {
		t.Error(err)
	}
	if dir, err := d.Subdir(ISO); err != nil || dir != "/d/my/isos" || d.Enabled() || d.Shared() {
		t.Errorf("d: %s, %v", dir, err)
	}
	if d.MaxProtected(true) != 9 || nas.MaxProtected(true) != -1 || nas.MaxProtected(false) != 5 {
		t.Error("limit of protected backups")
	}
	if f := all[3]; f.Type != "future" || f.Value("key") != "value" {
		t.Errorf("unknown type: %+v", f)
	}
}

func TestContentThatNobodyChose(t *testing.T) {
	for kind, want := range map[string]string{
		"dir": "images,rootdir", "btrfs": "images,rootdir", "nfs": "images", "cifs": "images", "cephfs": "backup", "lvm": "images",
		"lvmthin": "images,rootdir", "zfspool": "images,rootdir", "zfs": "images", "rbd": "images", "iscsi": "images", "pbs": "backup", "esxi": "import",
	} {
		if got := strings.Join((&Config{Type: kind}).Content(), ","); got != want {
			t.Errorf("%s: %s; want %s", kind, got, want)
		}
	}
}

func TestLocalIsOnEveryNode(t *testing.T) {
	all, _ := ParseConfigs("dir: local\n\tpath /var/lib/vz\n\tnodes n1\n\ndir: other\n\tpath /d\n\tnodes n1\n")
	if len(all) != 2 || !all[0].OnNode("n2") || all[1].OnNode("n2") {
		t.Errorf("%+v", all)
	}
}

func FuzzNames(f *testing.F) {
	for _, name := range []string{"local:100/vm-100-disk-0.qcow2", "s:7/base-7.raw/8/vm-8.raw", "s:base-7-disk-0/vm-8-disk-0", "s:backup/vzdump-lxc-9-x.tgz"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, text string) {
		id, err := ParseID(text)
		if err != nil {
			return
		}
		if id.String() != text {
			t.Errorf("%q is printed as %q", text, id)
		}
		if v, err := ParseFile(id.Name); err == nil && (v.Name != id.Name || v.File == "" || strings.Contains(v.File, "/") && v.Content == Images) {
			t.Errorf("%q: %+v", text, v)
		}
		_, _ = ParseArchive(text, time.UTC)
	})
}

func TestRawImagesEndWithABlockWhereTheyHaveTo(t *testing.T) {
	for _, c := range []struct {
		kind, format string
		want         int64
	}{{"btrfs", "", 8192}, {"cifs", "raw", 8192}, {"cifs", "qcow2", 5120}, {"dir", "raw", 5120}} {
		s := new(Config)
		if s.Type = c.kind; s.Fit(c.format, 5120) != c.want {
			t.Errorf("%+v: %d", c, s.Fit(c.format, 5120))
		}
	}
}
