package ovf

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// ParseVMX reads the .vmx file of a VM of ESXi, Workstation or Fusion. Its disks are the snapshots
// that the VM ran on last. Call CheckDisk before using one.
func ParseVMX(content string) (Machine, error) {
	f, err := readVMX(content)
	switch {
	case err != nil:
		return Machine{}, err
	case f.get("memsize") == "" && f.get("encryption.data") != "":
		return Machine{}, errors.New("the VM is encrypted; decrypt it in VMware first")
	case strings.HasPrefix(f.word("guestos"), "arm-"):
		return Machine{}, f.errorAt("guestos", errors.New("a VM for ARM cannot be imported"))
	}
	m := Machine{Settings: map[string]string{"ostype": "other"}, IsOriginal: true}
	m.source = platform{guestOS: cmp.Or(f.get("guestos"), "other"), hasSecureBoot: f.isTrue("uefi.secureboot.enabled"), hasTPM: f.isTrue("vtpm.present")}
	m.setName(f.get("displayname"))
	m.setNotes(f.get("annotation"))
	if err := errors.Join(m.setVMXSizes(f), m.addVMXDisks(f)); err != nil {
		return Machine{}, err
	}
	m.addVMXNets(f)
	if strings.HasPrefix(f.word("firmware"), "efi") {
		m.Settings["bios"] = "ovmf"
	}
	if uuid := f.uuid(); uuid != "" {
		m.Settings["smbios1"] = "uuid=" + uuid
	}
	if f.get("checkpoint.vmstate") != "" {
		m.warn("", "the VM is suspended, and its memory is not imported: it boots as after a power cut")
	}
	for _, d := range f.devices("floppy", "serial", "parallel", "sound", "usb", "usb_xhci", "pcipassthru", "nvdimm", "sharedfolder") {
		if d.unit < 0 {
			m.warn("", "the device %s is not imported", d.name)
		}
	}
	return m, nil
}

func (m *Machine) setNotes(notes string) {
	if err := guest.Keys(layout.QEMU)["description"].Check(notes); err != nil {
		m.warn("description", "the notes are not imported: %s", err)
	} else if notes != "" {
		m.Settings["description"] = strings.ToValidUTF8(notes, "?")
	}
}

func (m *Machine) setVMXSizes(f vmxFile) error {
	memory, err1 := f.count("memsize")
	cpus, err2 := f.count("numvcpus")
	cores, err3 := f.count("cpuid.corespersocket")
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if memory == 0 {
		return errors.New("memsize is missing, so the file does not describe a whole VM")
	}
	if cpus = max(cpus, 1); cores == 0 || cpus%cores != 0 {
		cores = cpus
	}
	m.Settings["memory"], m.Settings["cores"], m.Settings["sockets"] = strconv.Itoa(memory), strconv.Itoa(cores), strconv.Itoa(cpus/cores)
	return nil
}

// uuid returns the SMBIOS UUID as the guest has seen it, or "". From hardware version 13 on, it
// reads the first three fields as little-endian.
func (f vmxFile) uuid() string {
	b, err := hex.DecodeString(strings.NewReplacer(" ", "", "-", "").Replace(f.get("uuid.bios")))
	if err != nil || len(b) != 16 {
		return ""
	}
	if version, _ := f.count("virtualhw.version"); version >= 13 {
		slices.Reverse(b[:4])
		slices.Reverse(b[4:6])
		slices.Reverse(b[6:8])
	}
	return uuid.UUID(b).String()
}

// drives returns what is attached to the controllers, the boot disk first.
func (f vmxFile) drives() []vmxDevice {
	all := slices.DeleteFunc(f.devices("ide", "scsi", "sata", "nvme"), func(d vmxDevice) bool {
		return d.unit < 0 || f.word(d.controller()+".present") == "false"
	})
	first, _, _ := strings.Cut(f.word("bios.hddorder"), ",")
	if i := slices.IndexFunc(all, func(d vmxDevice) bool { return d.name == first }); i > 0 {
		all = slices.Concat(all[i:i+1], all[:i], all[i+1:])
	}
	return all
}

func (m *Machine) addVMXDisks(f vmxFile) error {
	var slots []slot
	for _, d := range f.drives() {
		file, kind := strings.TrimPrefix(f.get(d.name+".filename"), "./"), f.word(d.name+".devicetype")
		if strings.Contains(kind, "cdrom") {
			m.warn("", "the CD-ROM drive %s is not imported", d.name)
			continue
		}
		if !strings.HasSuffix(strings.ToLower(file), ".vmdk") {
			m.warn("", "the device %s is not imported: %q is not a VMDK file", d.name, file)
			continue
		}
		if err := checkFileName(file); err != nil {
			return f.errorAt(d.name+".filename", err)
		}
		s := slot{d.kind, strconv.Itoa(d.unit)}
		switch d.kind {
		case "ide":
			s.port = strconv.Itoa(2*d.number + d.unit)
		case "nvme":
			s.bus = "sata"
			m.warn("", "the NVMe disk %s becomes a SATA disk", d.name)
		case "scsi":
			m.source.controller = cmp.Or(m.source.controller, f.word(d.controller()+".virtualdev"), "buslogic")
		}
		if strings.Contains(f.word(d.name+".mode"), "nonpersistent") {
			m.warn("", "the disk %s was nonpersistent, and keeps its changes from now on", d.name)
		}
		if f.word(d.name+".sharing") == "multi-writer" || cmp.Or(f.word(d.controller()+".sharedbus"), "none") != "none" {
			m.warn("", "the disk %s was shared with other VMs, and this VM gets a copy of its own", d.name)
		}
		m.Disks, slots = append(m.Disks, Disk{File: file}), append(slots, s)
	}
	if len(slots) == 0 {
		m.warn("", "the VM has no disk")
	}
	return m.attach(slots)
}

// CheckDisk refuses a disk that a .vmx file names outside of its folder. A file of the same name
// in the folder is no substitute: ESXi reuses the names on each datastore.
func (m *Machine) CheckDisk(d Disk) error {
	if m.isOutside(d) {
		return fmt.Errorf("the disk %q is outside of the VM's folder; give 'qm import' the option '--%s STORAGE:0,import-from=FILE', or '--delete %[2]s'", d.File, d.Address)
	}
	return nil
}

func (m *Machine) isOutside(d Disk) bool { return m.IsOriginal && strings.ContainsAny(d.File, `/\`) }

// OmitOutsideDisks replaces each disk that CheckDisk would refuse with a warning.
func (m *Machine) OmitOutsideDisks() {
	for _, d := range m.Disks {
		if m.isOutside(d) {
			m.warn(d.Address, "the disk %q is outside of the VM's folder and is not imported; add it with 'qm disk import' before the first start", d.File)
		}
	}
	m.Disks = slices.DeleteFunc(m.Disks, m.isOutside)
	delete(m.Settings, "boot")
	m.setBootOrder()
}

func (m *Machine) addVMXNets(f vmxFile) {
	for _, d := range f.devices("ethernet") {
		if d.number >= maxNets {
			m.warn("", "the network card %s is not imported: a VM has at most %d", d.name, maxNets)
			continue
		}
		get := func(key string) string { return f.get(d.name + "." + key) }
		n := Net{Key: "net" + strconv.Itoa(d.number), Model: f.word(d.name + ".virtualdev"), IsDown: f.word(d.name+".startconnected") == "false"}
		n.Network = cmp.Or(get("networkname"), get("dvs.portgroupid"), get("opaquenetwork.id"), get("vnet"), get("connectiontype"), "bridged")
		switch {
		case n.Model == "" || n.Model == "vlance":
			n.Model = "pcnet" // the same card of AMD
		case !slices.Contains(models, n.Model):
			m.warn(n.Key, "the model %q becomes e1000", n.Model)
			n.Model = "e1000"
		}
		address := cmp.Or(get("generatedaddress"), get("address"))
		if f.word(d.name+".addresstype") == "static" {
			address = get("address")
		}
		m.addNet(n, address)
	}
}
