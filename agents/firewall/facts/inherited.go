package facts

import (
	"reflect"

	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/view"
)

// inheritedDefaults returns the objects that keep an old default. It returns the last list again while
// that is unchanged or cannot be read. Without any list, everything fails closed.
func (r *Reader) inheritedDefaults() *inherited.List {
	if list, err := view.Of(r.Tree).Inherited(); err == nil && !reflect.DeepEqual(list, r.inherited) {
		r.inherited = list
	}
	return r.inherited
}
