package unsafedefault

import (
	"etcpve/cfs/format/contenttype"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/storageid"
	"etcpve/cfs/format/view"
)

var unmarkedDirectories = Default{
	Kind: inherited.UnmarkedDirectory, Find: findUnmarkedDirectories, Always: true,
	Summary: "Shared directories have no marker, so a node that has not mounted the share would write disks and backups to its own disk",
}

// findUnmarkedDirectories returns the enabled shared directories for guests or backups whose marker is not recorded.
func findUnmarkedDirectories(v *view.View) (places []Place, err error) {
	storages, err := v.Storages()
	if err != nil {
		return nil, err
	}
	text, err := v.Text(storageid.File)
	if err != nil {
		return nil, err
	}
	record, err := storageid.Record.Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	for _, s := range storages.Sections {
		content := contenttype.Default(s.Type)
		if value, isSet := s.Get("content"); isSet {
			content = contenttype.Parse(value)
		}
		isWritten := content.HasGuests() || content.Has(contenttype.Backup)
		if !storageid.HasMarker(s.Type, s.IsTrue("shared")) || s.IsTrue("disable") || !isWritten {
			continue
		}
		if path, _ := s.Get("path"); len(record.Paths[storageid.MarkerPath(path)].Identities) == 0 {
			places = append(places, Place{Object: s.ID, File: "storage.cfg", Remedy: "pvesm init " + s.ID + " # on a node that has the share mounted"})
		}
	}
	return places, nil
}
