package inventory

import (
	"maps"
	"path/filepath"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// A Mention is one place where a configuration names a volume, a file or a device.
type Mention struct {
	Volume   string // volume ID or absolute path
	Key      string
	Snapshot string // "" outside of snapshots
	Attached bool   // it is a drive or mount point, now or after the next start
	Shares   bool   // the line allows other guests: shared=1, or it does not write
	Size     int64  // size= in bytes; 0 if there is none
}

// Mentions returns all places where a configuration names a volume, main section first.
// Requests for new volumes and empty drives name none.
func Mentions(c *guest.Config) []Mention {
	all := slices.Concat(mentionsIn(c.Kind, c.Main, ""), mentionsIn(c.Kind, c.Pending, ""))
	for _, name := range slices.Sorted(maps.Keys(c.Snapshots)) {
		all = append(all, mentionsIn(c.Kind, c.Snapshots[name], name)...)
	}
	return all
}

func mentionsIn(kind layout.Kind, s *guest.Section, snapshot string) (all []Mention) {
	for _, v := range guest.Volumes(kind, s) {
		if m, ok := MentionOf(v); ok {
			m.Snapshot, m.Attached = snapshot, snapshot == ""
			all = append(all, m)
		}
	}
	for _, key := range append(s.Series("unused"), "vmstate") {
		if volume := guest.BareVolume(s.Get(key)); volume != "" {
			all = append(all, Mention{Volume: volume, Key: key, Snapshot: snapshot})
		}
	}
	return all
}

// MentionOf describes a drive or mount point. It returns false if that names no volume.
func MentionOf(v guest.Volume) (Mention, bool) {
	_, name, onStorage := v.Storage()
	if _, _, isNew := guest.NewVolume(v.Volume); isNew || name == "cloudinit" || !onStorage && !filepath.IsAbs(v.Volume) {
		return Mention{}, false
	}
	on := func(option string) bool { return schema.IsTrue(v.Options[option], false) }
	size, _ := schema.ParseSize(v.Options["size"])
	return Mention{
		Volume: v.Volume, Key: v.Key, Attached: true, Size: size,
		Shares: on("shared") && v.Key != "rootfs" || on("ro") || on("snapshot") || v.IsCDROM() && !v.IsCloudInit(),
	}, true
}

// Identities returns the MAC addresses and UUIDs of a guest, by key.
func Identities(c *guest.Config) map[string]string {
	all := map[string]string{}
	for _, s := range []*guest.Section{c.Main, c.Pending} {
		for _, n := range guest.Nets(c.Kind, s) {
			if n.MAC != "" {
				all[n.Key] = n.MAC
			}
		}
	}
	if c.Kind != layout.QEMU {
		return all
	}
	if values, err := c.Main.Values(c.Kind, "smbios1"); err == nil && values["uuid"] != "" {
		all["smbios1"] = values["uuid"]
	}
	if id := c.Main.Get("vmgenid"); len(id) > 1 { // 0 disables it, and 1 asks for one
		all["vmgenid"] = id
	}
	return all
}

var namedAfter = lazyregexp.New(`[:/](?:vm|base|subvol|basevol)-(\d+)-[^/]*$|[:/](\d+)/[^/]+\.(?:raw|qcow2|vmdk|subvol)$`)

// NamedAfter returns the VMID in the name of a volume or of its file, and 0 if there is none.
func NamedAfter(volume string) uint32 {
	m := namedAfter.FindStringSubmatch(volume)
	if m == nil {
		return 0
	}
	vmid, _ := layout.ParseVMID(m[1] + m[2])
	return vmid
}
