package pvecm

import (
	"context"
	"io/fs"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/unsafedefault"
	"etcpve/cfs/format/view"
)

// unsafeDefaults returns the places of a tree that keep an old default here.
func unsafeDefaults(tree fs.FS) (all []text.Error, err error) {
	v := view.New(tree)
	list, err := inherited.Read(v)
	if err != nil {
		return nil, err
	}
	findings, err := unsafedefault.InForce(v, list)
	for _, f := range findings {
		all = append(all, text.Error{File: f.File, Key: f.Entry().String(), Message: f.Summary + "; to settle it, run: " + f.Remedy})
	}
	return all, err
}

// inheritDefaults lets the objects of a backup keep the old defaults that they had in it. It adds to the
// list, because objects that are not in the backup stay.
func (r restoration) inheritDefaults(ctx context.Context, backup fs.FS) error {
	entries, err := unsafedefault.Inherited(view.New(backup), func(*unsafedefault.Default) bool { return true })
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		return nil
	}
	return r.mount.Edit(ctx, inherited.File, func(old string) (string, error) {
		return inherited.With(old, entries...), nil
	})
}
