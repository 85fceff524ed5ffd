package guest

import (
	"slices"
	"strings"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A BackupVolume is a volume in use, with whether backups have it and why.
type BackupVolume struct {
	Volume
	Included bool
	Reason   string
}

// BackupVolumes returns the volumes of a guest that a backup may have: no CD-ROMs, and
// no drives that are made anew for cloud-init. A mount point without the key backup is left out, as it
// is in any archive. For a container that exists, pass the result of WithBackupDefaults.
func BackupVolumes(kind layout.Kind, s *Section) (all []BackupVolume) {
	for _, v := range Volumes(kind, s) {
		if v.IsCDROM() || v.IsCloudInit() || v.Volume == "none" || v.Volume == "cdrom" {
			continue
		}
		_, said := v.Options["backup"]
		b := BackupVolume{Volume: v, Included: schema.IsTrue(v.Options["backup"], kind == layout.QEMU), Reason: "not set to be backed up"}
		_, _, owned := v.Storage()
		switch {
		case kind == layout.LXC && v.Key == "rootfs":
			b.Included, b.Reason = true, "rootfs"
		case kind == layout.LXC && !owned:
			b.Included, b.Reason = false, "not a volume of a storage"
		case v.Bus == "efidisk" && s.Get("bios") != "ovmf":
			b.Included, b.Reason = false, "efidisk but no OVMF BIOS"
		case said && b.Included:
			b.Reason = "backup=yes"
		case said:
			b.Reason = "backup=no"
		case b.Included:
			b.Reason = "enabled"
		}
		all = append(all, b)
	}
	return all
}

// defaultBackup is the part that WithBackupDefaults adds to a line. Proxmox VE and older releases read it as
// backup=1. Tools write only that spelling, so this one shows that the container's own file had no such key.
const defaultBackup = "backup=yes"

// UndecidedMountPoints returns the mount points of a container that are volumes of a storage and lack the key backup.
func UndecidedMountPoints(kind layout.Kind, s *Section) []Volume {
	return slices.DeleteFunc(Volumes(kind, s), func(v Volume) bool {
		_, _, isOnStorage := v.Storage()
		_, isStated := v.Options["backup"]
		return v.Bus != "mp" || !isOnStorage || isStated
	})
}

// WithBackupDefaults returns a copy of a guest's settings in which each mount point says so that is backed up by default.
// It is for archives and for other clusters, which lack the guest's record, and never for the guest's own file.
func WithBackupDefaults(kind layout.Kind, s *Section, isBackedUp func(volume string) bool) *Section {
	stated := s.Clone()
	for _, v := range BackupDefaults(kind, s) { // the operator has written that spelling
		stated.Set(v.Key, v.String())
	}
	for _, v := range UndecidedMountPoints(kind, s) {
		if isBackedUp(v.Volume) {
			stated.Set(v.Key, v.String()+","+defaultBackup)
		}
	}
	return stated
}

// BackupDefaults returns the mount points to which WithBackupDefaults has added the key backup.
func BackupDefaults(kind layout.Kind, s *Section) []Volume {
	return slices.DeleteFunc(Volumes(kind, s), func(v Volume) bool {
		return v.Bus != "mp" || !slices.Contains(strings.Split(s.Get(v.Key), ","), defaultBackup)
	})
}

// RemoveBackupKeys takes the key backup out of the lines that have the keys of some mount points. It returns their volumes.
func RemoveBackupKeys(s *Section, mountPoints []Volume) (volumes []string) {
	for _, m := range mountPoints {
		if v, err := ParseVolume(m.Kind, m.Key, s.Get(m.Key)); err == nil { // else the settings lack that mount point
			delete(v.Options, "backup")
			s.Set(v.Key, v.String())
			volumes = append(volumes, v.Volume)
		}
	}
	return volumes
}

// notArchived are the lines of a configuration that belong to this guest alone.
var notArchived = lazyregexp.New(`^(?:lock|parent|unused\d+):`)

// BackupText is the configuration in a backup: what the guest is, without its snapshots and
// with the values of its profile.
func BackupText(c *Config) string {
	stripped := New(c.Kind, c.VMID)
	stripped.Main = c.Main.Detached()
	var b strings.Builder
	for line := range strings.Lines(stripped.Text()) {
		if !notArchived.MatchString(line) {
			b.WriteString(line)
		}
	}
	return b.String()
}
