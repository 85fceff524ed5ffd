// Package privilege says who may change which settings of a guest: each needs a
// privilege of its own, some depend on the value, and some are for root alone.
//
// It owns these rules, which are those of Proxmox VE. It never changes a setting, and
// says nothing of what a method needs as a whole.
package privilege

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A Judge knows a caller and the guest that they want to change.
type Judge struct {
	*method.Call
	Tree     string
	Storages storage.Catalog
	Kind     layout.Kind
	VMID     uint32
	Pool     string // of a guest that is yet to be made; else its VMID tells
}

// Settings by the privilege that they need. What is in no list is for root alone, but
// for what values decides.
var needed = map[string][]string{
	"VM.Config.CPU":     strings.Fields("cores cpu cpulimit cpuunits numa runningcpu smp sockets vcpus"),
	"VM.Config.Memory":  strings.Fields("allow-ksm balloon memory shares"),
	"VM.Config.HWType":  strings.Fields("acpi audio0 hotplug kvm machine rng0 runningmachine scsihw smbios1 tablet vga watchdog"),
	"VM.Config.Options": strings.Fields("agent autostart bios description keyboard localtime migrate_downtime migrate_speed name onboot ostype protection reboot startdate startup tags tdf template"),
	"VM.PowerMgmt":      {"freeze"},
	"VM.Config.Disk":    strings.Fields("boot bootdisk virtiofs vmstatestorage"),
	"VM.Config.Network": {"net"},
}

// cloudInit are settings for which either of two privileges is enough.
var cloudInit = strings.Fields("cicustom cipassword citype ciupgrade ciuser ipconfig nameserver searchdomain sshkeys")

// Has refuses a caller who lacks privileges on the guest.
func (j Judge) Has(anyOf bool, privileges ...string) error {
	need := method.Need{Path: fmt.Sprintf("/vms/%d", j.VMID), Privileges: privileges, Any: anyOf}
	if j.Pool != "" {
		pool := need
		pool.Path = "/pool/" + j.Pool
		need = method.Need{Or: []method.Need{need, pool}}
	}
	return j.May(need)
}

// use refuses a caller who lacks a privilege on something that the guest is to use.
func (j Judge) use(path, privilege string) error {
	return j.May(method.Need{Path: path, Privileges: []string{privilege}})
}

// Create judges the settings of a new guest. Its disks need no more than space.
func (j Judge) Create(wanted map[string]string, working string) error {
	if err := j.isolation(nil, wanted, nil); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if err := j.setting(key); err != nil {
			return err
		}
		if err := j.value(key, wanted[key]); err != nil {
			return err
		}
	}
	return j.volumes(wanted, working)
}

// Section judges a new guest by a whole configuration, as a backup or another cluster has it.
func (j Judge) Section(s *guest.Section) error {
	for _, raw := range s.Raw {
		if err := j.raw(raw.Key); err != nil {
			return err
		}
	}
	wanted := map[string]string{}
	for _, key := range s.Keys() {
		wanted[key] = s.Get(key)
	}
	return j.Create(wanted, "")
}

// Change judges new settings, and the removal of others. What is there has to be the
// caller's to change as well.
func (j Judge) Change(old *guest.Section, wanted map[string]string, removed []string, working string) error {
	if err := j.isolation(old, wanted, removed); err != nil {
		return err
	}
	keys := slices.AppendSeq(slices.Clone(removed), maps.Keys(wanted))
	slices.Sort(keys)
	for _, key := range keys {
		if err := j.setting(key); err != nil {
			return err
		}
		for _, value := range judged(key, old, wanted) {
			if err := j.value(key, value); err != nil {
				return err
			}
			if err := j.drive(key, value); err != nil {
				return err
			}
		}
	}
	return j.volumes(wanted, working)
}

// judged are the values that matter for a change: what is there, and what is to be.
// Some settings have parts that matter only if they change.
func judged(key string, old *guest.Section, wanted map[string]string) (values []string) {
	was, before := old.Lookup(key)
	value, after := wanted[key]
	switch key {
	case "tags":
		a, b := schema.SplitList(was), schema.SplitList(value)
		gone := slices.DeleteFunc(slices.Clone(a), func(tag string) bool { return slices.Contains(b, tag) })
		fresh := slices.DeleteFunc(slices.Clone(b), func(tag string) bool { return slices.Contains(a, tag) })
		return []string{strings.Join(append(gone, fresh...), ";")}
	case "cpu":
		if !after || before && model(was) == model(value) {
			return nil
		}
		return []string{value}
	}
	if before {
		values = append(values, was)
	}
	if after {
		values = append(values, value)
	}
	return values
}

// Copy judges a clone: what its original uses, the caller uses again. Its disks go to a
// storage, or to their own if there is none.
func (j Judge) Copy(original *guest.Section, target string) error {
	for _, v := range guest.Volumes(j.Kind, original) {
		id, _, ok := v.Storage()
		switch {
		case v.IsCDROM() && v.Volume == "cdrom":
			if err := j.use("/", "Sys.Console"); err != nil {
				return err
			}
		case ok && !v.IsCDROM():
			if target != "" {
				id = target
			}
			if err := j.Space(id); err != nil {
				return err
			}
		}
	}
	if id := original.Get("vmstatestorage"); id != "" {
		if err := j.Space(id); err != nil {
			return err
		}
	}
	for _, key := range original.Keys() {
		if series, _, _ := guest.Series(key); series == "serial" || key == "tags" {
			continue
		}
		if err := j.value(key, original.Get(key)); err != nil {
			return err
		}
	}
	return nil
}

// setting judges a key, whatever its value.
func (j Judge) setting(key string) error {
	series, _, numbered := guest.Series(key)
	switch {
	case guest.IsVolume(j.Kind, key), numbered && series == "unused":
		return nil // the value decides
	case j.Kind == layout.LXC && key != "startup":
		return j.containerSetting(key)
	case numbered && slices.Contains([]string{"serial", "usb", "hostpci"}, series):
		return j.Has(false, "VM.Config.HWType")
	case slices.Contains(cloudInit, key), numbered && series == "ipconfig":
		return j.Has(true, "VM.Config.Cloudinit", "VM.Config.Network")
	case key == "startup": // it changes when others start
		if err := j.use("/", "Sys.Modify"); err != nil {
			return err
		}
	case key == "vmstate":
		return j.Has(false, "VM.Config.Disk", "VM.PowerMgmt")
	}
	for privilege, keys := range needed {
		if slices.Contains(keys, key) || numbered && slices.Contains([]string{"net", "numa", "virtiofs"}, series) && slices.Contains(keys, series) {
			return j.Has(false, privilege)
		}
	}
	return j.rootOnly(key)
}

// rootOnly refuses a key to everybody but root.
func (j Judge) rootOnly(key string) error {
	if j.Root() {
		return nil
	}
	return fmt.Errorf("only root can set '%s' config", key)
}
