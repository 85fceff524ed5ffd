package hardware

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout/pvefs"
)

func TestMappingsSayWhatANameIsHere(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	write := func(name, text string) {
		path := tree.Path("mapping", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("usb.cfg", "stick\n\tmap node=n2,id=1111:2222\n\tmap node=n1,id=0951:1666,path=1-2.3\n\nkey\n\tmap node=n1,id=1050:0407\n\nfar\n\tmap node=n2,id=1:2\n")
	write("pci.cfg", "gpu\n\tmap node=n1,path=0000:01:00.4,id=10de:2231\n\tmap node=n2,path=0000:01:00.5\n\tmap node=n1,path=0000:01:00.6\n\tmdev 1\n")
	write("directory.cfg", "share\n\tmap node=n1,path="+tree.Dir()+"\n\nlost\n\tmap node=n1,path=/no/such\n")
	m := Mappings{Tree: tree, Node: "n1", Sys: t.TempDir()}

	if got, err := m.USB("stick"); got != "1-2.3" || err != nil {
		t.Errorf("stick: %q, %v", got, err)
	}
	if got, err := m.USB("key"); got != "1050:0407" || err != nil {
		t.Errorf("key: %q, %v", got, err)
	}
	if got, err := m.PCI("gpu"); err != nil || len(got) != 2 || got[1].Address != "0000:01:00.6" || !got[0].Mediated {
		t.Errorf("gpu: %v, %v", got, err)
	}
	if got, err := m.Directory("share"); got != tree.Dir() || err != nil {
		t.Errorf("share: %q, %v", got, err)
	}
	for ask, want := range map[string]func() error{
		"has no entry for node 'n1'":      func() error { _, err := m.USB("far"); return err },
		"is not in mapping/usb.cfg":       func() error { _, err := m.USB("none"); return err },
		"is not a directory of this node": func() error { _, err := m.Directory("lost"); return err },
	} {
		if err := want(); err == nil || !strings.Contains(err.Error(), ask) {
			t.Errorf("%v, want %q", err, ask)
		}
	}
}

func TestAMappingRefusesAnotherDeviceAtItsAddress(t *testing.T) {
	m := Mappings{Tree: pvefs.At(t.TempDir()), Node: "n1", Sys: t.TempDir()}
	device := filepath.Join(m.Sys, "bus/pci/devices/0000:01:00.0")
	err := errors.Join(os.MkdirAll(device, 0o755), os.Mkdir(m.Tree.Path("mapping"), 0o755), os.Symlink("../iommu_groups/7", filepath.Join(device, "iommu_group")))
	for name, value := range map[string]string{"vendor": "0x10de", "device": "0x1b80", "subsystem_vendor": "0x1043", "subsystem_device": "0x8591"} {
		err = errors.Join(err, os.WriteFile(filepath.Join(device, name), []byte(value+"\n"), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	for entry, want := range map[string]string{
		"id=10DE:1b80,subsystem-id=1043:8591,iommugroup=7": "<nil>",
		"id=8086:a102":                        "mapping 'gpu': the device at 0000:01:00.0 has id 10de:1b80, but the mapping says 8086:a102",
		"id=10de:1b80,iommugroup=9":           "mapping 'gpu': the device at 0000:01:00.0 has iommugroup 7, but the mapping says 9",
		"id=10de:1b80,subsystem-id=1043:0001": "mapping 'gpu': the device at 0000:01:00.0 has subsystem-id 1043:8591, but the mapping says 1043:0001",
	} {
		if err := os.WriteFile(m.Tree.Path("mapping/pci.cfg"), []byte("gpu\n\tmap node=n1,path=0000:01:00,"+entry+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := m.PCI("gpu"); fmt.Sprint(err) != want {
			t.Errorf("%s: got %v, want %s", entry, err, want)
		}
	}
}

func TestAnAbsentPCIDeviceIsMissing(t *testing.T) {
	m := Mappings{Sys: t.TempDir()}
	if err := os.MkdirAll(filepath.Join(m.Sys, "bus/pci/devices/0000:0a:00.1"), 0o755); err != nil {
		t.Fatal(err)
	}
	s := guest.NewSection()
	s.Set("hostpci0", "0A:00,pcie=1")
	s.Set("hostpci1", "0a:00.1;0000:77:00.0")
	if got, want := fmt.Sprint(m.Missing(s)), "map[hostpci1:this node has no PCI device 0000:77:00.0]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
