package cmdline_test

import (
	"debug/pe"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/qemu/live/state"
	"etcpve/fixtures/await"
	"etcpve/fixtures/ovmf"
	"etcpve/fixtures/system"
)

// loaderSays is what the loader writes to the first serial port.
const loaderSays = "the loader runs"

// loader returns a UEFI program that says so and halts.
func loader() []byte {
	const page = 0x1000
	code := []byte{0x66, 0xba, 0xf8, 0x03} // mov dx, 0x3f8
	for _, c := range []byte(loaderSays) {
		code = append(code, 0xb0, c, 0xee) // mov al, c; out dx, al
	}
	code = append(code, 0xfa, 0xf4) // cli; hlt
	image := append(append([]byte("MZ"), make([]byte, 58)...), "\x40\x00\x00\x00PE\x00\x00"...)
	optional := pe.OptionalHeader64{Magic: 0x20b, AddressOfEntryPoint: page, SectionAlignment: page, FileAlignment: page,
		SizeOfImage: 2 * page, SizeOfHeaders: page, Subsystem: pe.IMAGE_SUBSYSTEM_EFI_APPLICATION, NumberOfRvaAndSizes: 16}
	for _, header := range []any{
		pe.FileHeader{Machine: pe.IMAGE_FILE_MACHINE_AMD64, NumberOfSections: 1, SizeOfOptionalHeader: uint16(binary.Size(optional)), Characteristics: pe.IMAGE_FILE_EXECUTABLE_IMAGE},
		optional,
		pe.SectionHeader32{VirtualSize: page, VirtualAddress: page, SizeOfRawData: page, PointerToRawData: page,
			Characteristics: pe.IMAGE_SCN_CNT_CODE | pe.IMAGE_SCN_MEM_EXECUTE | pe.IMAGE_SCN_MEM_READ},
	} {
		image, _ = binary.Append(image, binary.LittleEndian, header)
	}
	file := make([]byte, 2*page)
	copy(file, image)
	copy(file[page:], code)
	return file
}

func writeFile(t *testing.T, path string, content []byte) string {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// serialOutput returns the arguments of a serial port, and what has been written to it.
func serialOutput(t *testing.T) (args []string, read func() string) {
	file := filepath.Join(t.TempDir(), "serial")
	return []string{"-serial", "file:" + file}, func() string {
		text, _ := os.ReadFile(file)
		return string(text)
	}
}

// installLoader has the UEFI shell of a plain QEMU add a boot entry for a loader that is not at the fallback
// path. It returns the file with the firmware's variables.
func (n realNode) installLoader(r reference) (variables string) {
	files := n.TempDir()
	writeFile(n.T, filepath.Join(files, "loader.efi"), loader())
	writeFile(n.T, filepath.Join(files, "startup.nsh"), []byte("bcfg boot add 0 fs0:\\loader.efi installed\r\nbcfg boot dump\r\n"))
	if out, err := exec.Command("qemu-img", "convert", "-O", "raw", "fat:"+files, n.disk).CombinedOutput(); err != nil {
		n.Fatalf("%v: %s", err, out)
	}
	variables = writeFile(n.T, filepath.Join(n.TempDir(), "variables"), ovmf.Read(n, "/usr/share/OVMF/OVMF_VARS_4M.fd"))
	serial, output := serialOutput(n.T)
	vm := n.startReference(r, append(serial, "-global", "virtio-net-pci.romfile=", "-global", "e1000.romfile=",
		"-fw_cfg", "opt/org.tianocore/IPv4PXESupport,string=n", "-fw_cfg", "opt/org.tianocore/IPv6PXESupport,string=n",
		"-fw_cfg", "opt/org.tianocore/IPv4Support,string=n", "-fw_cfg", "opt/org.tianocore/IPv6Support,string=n",
		"-drive", "if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd", "-drive", "if=pflash,format=raw,file="+variables)...)
	vm.run("cont", nil, nil)
	await.Contains(n, "the new boot entry", output, "DevPath - PciRoot(0x0)/Pci(0x1E,0x0)/", `/\loader.efi`)
	vm.save()
	return variables
}

// TestUEFIBootEntryWithAFullPathBoots boots an entry on the layout that it was made on, and shows that the other one would not do.
func TestUEFIBootEntryWithAFullPathBoots(t *testing.T) {
	system.Test(t)
	for _, c := range []struct{ name, chipset, same, other string }{
		{"Proxmox VE", proxmoxQ35, "", "pci-layout: legacy"},
		{"legacy", legacyQ35, "pci-layout: legacy", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := newRealNode(t)
			variables := n.installLoader(reference{"pc-q35,hpet=off", c.chipset + q35Screen})
			for _, try := range []struct {
				layout string
				boots  bool
			}{{c.same, true}, {c.other, false}} {
				serial, output := serialOutput(t)
				vm := n.startOurs("machine: q35\nbios: ovmf\nboot: order=scsi0\nefidisk0: "+variables+",efitype=4m\nargs: "+strings.Join(serial, " ")+"\n"+try.layout, state.Resumption{})
				vm.run("cont", nil, nil)
				await.True(t, "the loader, or the firmware's failure", func() bool {
					return strings.Contains(output(), loaderSays) || strings.Contains(output(), "BdsDxe: failed to load")
				})
				if boots := strings.Contains(output(), loaderSays); boots != try.boots {
					t.Errorf("with %q the entry boots: %t, want %t\n%q", try.layout, boots, try.boots, output())
				}
				vm.save()
			}
		})
	}
}
