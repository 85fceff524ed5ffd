package unsafedefault

import (
	"fmt"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/inventoryfile"
	"etcpve/cfs/format/shellwords"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

var volumesWithoutBackup = Default{
	Kind: inherited.VolumeWithoutBackup, Find: findVolumesWithoutBackup, Always: true,
	Summary: "Backups leave out these volumes of containers, because their lines say neither backup=1 nor backup=0",
}

// findVolumesWithoutBackup returns the mount points that lack the key backup, and whose volumes lack the mark of a new one.
func findVolumesWithoutBackup(v *view.View) (places []Place, err error) {
	guests, err := v.Guests()
	if err != nil {
		return nil, err
	}
	for _, g := range slices.DeleteFunc(guests, func(g layout.Guest) bool { return g.Kind != layout.LXC }) {
		g, c, err := readGuest(v, g)
		if err != nil {
			return nil, err
		}
		record, err := v.Text(inventoryfile.Path(g.VMID))
		if err != nil {
			return nil, err
		}
		marks := inventoryfile.BackupMarks([]byte(record))
		for _, m := range guest.UndecidedMountPoints(g.Kind, c.Main) {
			if _, _, isRequest := guest.NewVolume(m.Volume); isRequest || marks[inventoryfile.BackupKey(m.Volume)] != "" {
				continue
			}
			m.Options["backup"] = "1"
			remedy := fmt.Sprintf("pct set %d --%s %s", g.VMID, m.Key, shellwords.Quote(m.String()))
			places = append(places, Place{Object: inherited.OfGuest(g.VMID, m.Key), File: g.Path(), Remedy: remedy})
		}
	}
	return places, nil
}
