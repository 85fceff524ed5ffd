package qm

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestImportAVMwareFolder(t *testing.T) {
	p, dir := newPlace(t), t.TempDir()
	storages, err := os.ReadFile(p.Tree.Path("storage.cfg"))
	must(t, err)
	must(t, os.WriteFile(p.Tree.Path("storage.cfg"), fmt.Appendf(storages, "\ndir: esx\n\tpath %s\n\tcontent import\n\tcontent-dirs import=/\n", dir), 0o644))
	shell := func(script string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", `mkdir -p "$0/win"; cd "$0/win"; `+script, dir).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	expect := func(line string, wanted ...string) {
		t.Helper()
		got := p.qm(t, line)
		for _, want := range wanted {
			if !strings.Contains(got, want) {
				t.Errorf("qm %s: got %q, want %q in it", line, got, want)
			}
		}
	}
	shell(`qemu-img create -f vmdk -o subformat=monolithicFlat win.vmdk 1M; qemu-io -c 'write -P 97 0 4' win.vmdk; touch win-1a2b.vswp
qemu-img create -f vmdk -F vmdk -b win.vmdk win-000001.vmdk; qemu-io -c 'write -P 98 0 2' win-000001.vmdk
printf '%s = "%s"\n' guestOS windows2019srv-64 annotation 'payroll|0Amemory: 1' memSize 64 firmware efi uefi.secureBoot.enabled TRUE vtpm.present TRUE scsi0.virtualDev lsisas1068 \
	scsi0:0.present TRUE scsi0:0.fileName win-000001.vmdk scsi0:1.present TRUE scsi0:1.fileName /vmfs/volumes/other/win/win.vmdk \
	ethernet0.present TRUE ethernet0.virtualDev e1000e ethernet0.networkName DMZ ethernet0.generatedAddress 00:50:56:00:00:01 >win.vmx`)
	const command = "import 400 esx:import/win --storage local"
	expect(command, "outside of the VM's folder", "--delete sata1", "\n255")
	expect(command+" --delete sata1 --bridge LAN=vmbr0", `no network "LAN"`, "\n255")
	expect("import 400 "+dir+"/win --storage local --delete sata1 --dry-run --unique", "may be running", "BitLocker", `"DMZ" has no bridge`, "--net0 model=e1000e \\")
	for option, want := range map[string]string{
		"--net0 virtio,bridge=vmbr0,tag=20": "--net0 virtio,bridge=vmbr0,tag=20,macaddr=00:50:56:00:00:01 \\",
		"--net0 virtio=02:00:00:00:00:02":   "--net0 virtio=02:00:00:00:00:02 \\",
		"--net0 virtio --unique":            "--net0 virtio \\",
	} {
		expect(command+" --delete sata1 --dry-run "+option, want)
	}
	expect("import 400 esx:import/a/b/win --storage local", "give its path", "\n255")
	shell("mv win.vmx win.vmtx") // a template
	expect(command+" --delete sata1 --bridge vmbr0,DMZ=vmbr1", "\n0")
	expect("config 400", "boot: order=sata0\n", "ostype: win10", "description: payroll%0Amemory", "memory: 64\n", "q35", "pre-enrolled-keys=1", "version=v2.0", "e1000e=00:50:56:00:00:01,bridge=vmbr1")
	shell("grep -a ^bbaa " + storagePath(t, p) + "/images/400/*")

	shell(`mkdir ../other; cp win-flat.vmdk ..; ln -s ../other up; ln -s ../win-flat.vmdk link-flat.vmdk`)
	for _, extent := range []string{"../win-flat.vmdk", dir + "/win-flat.vmdk", "link-flat.vmdk", "up/../win-flat.vmdk"} {
		shell(`sed 's|win-flat.vmdk|` + extent + `|' win.vmdk >bad.vmdk; cp bad.vmdk bad.raw; qemu-img create -u -f vmdk -F vmdk -b bad.raw child.vmdk 1M`)
		for _, name := range []string{"bad", "child"} {
			expect("create 401 --scsi0 local:0,import-from=esx:import/win/"+name+".vmdk", "must be regular files in the same directory", "\n255")
		}
	}
	shell(`sed -i '/^createType/a encryption.keySafe = "vmware:key"' win.vmdk`)
	expect(command+" --delete sata1 --dry-run", "is encrypted", "\n255")
}

// The names in the .vmx file and in the descriptors are in a code page, and those of the files in UTF-8.
func TestImportAFolderFromWindows(t *testing.T) {
	for encoding, name := range map[string]string{"windows-1252": "Büro PC", "GBK": "Ubuntu 64 位", "Shift_JIS": "ソフト"} {
		p, dir := newPlace(t), t.TempDir()
		build := exec.Command("sh", "-ec", `cd "$0"
qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse "$2.vmdk" 1M; qemu-io -c 'write -P 97 0 4' "$2.vmdk"
qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse -F vmdk -b "$2.vmdk" "$2-000001.vmdk"; qemu-io -c 'write -P 98 0 2' "$2-000001.vmdk"
printf '%s = "%s"\n' .encoding "$1" memSize 64 sata0:0.present TRUE sata0:0.fileName "$2-000001.vmdk" >vm.vmx
for file in vm.vmx "$2.vmdk" "$2-000001.vmdk"; do
	tr -d '\0' <"$file" | sed "/^version=/a encoding=\"$1\"" | iconv -f UTF-8 -t "$1" >encoded; mv encoded "$file"
done`, dir, encoding, name)
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", encoding, err, out)
		}
		if got := p.qm(t, "import 400 "+dir+" --storage local"); !strings.HasSuffix(got, "\n0") {
			t.Fatalf("%s: %s", encoding, got)
		}
		disk, err := os.ReadFile(storagePath(t, p) + "/images/400/vm-400-disk-0.raw")
		if !strings.HasPrefix(string(disk), "bbaa") {
			t.Errorf("%s: the disk begins with %.4q (%v), want bbaa from the snapshot and its parent", encoding, disk, err)
		}
	}
}
