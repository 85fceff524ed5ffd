package methods

import (
	"slices"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/rest/resttest"
	"etcpve/agents/storage"
	"etcpve/cfs/format/schema"
	"etcpve/plugins/storage/dir"
)

func TestTheStatusWarnsOfDamage(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("storage.cfg", "dir: usb\n\tpath "+t.TempDir()+"\n\ndir: usb2\n\tpath "+t.TempDir()+"\n")
	tree.Put(".status/nodes/n1/storage.cfg", "state: applied\nwarning: storage 'usb2': cannot be written\n")
	d := domain{Catalog: storage.Catalog{Tree: tree.Mount, Node: "n1", Locks: t.TempDir(), Plugins: map[string]storage.Plugin{"dir": dir.Plugin{}}}}
	for id, want := range map[string][]string{"usb": nil, "usb2": {"storage 'usb2': cannot be written"}} {
		var got []string
		call := &method.Call{Values: schema.Values{"storage": id}, Warn: func(text string) { got = append(got, text) }}
		if _, err := d.status(t.Context(), call); err != nil || !slices.Equal(got, want) {
			t.Errorf("the status of %s warns %q, %v; want %q", id, got, err, want)
		}
	}
}
