package pvecm

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/resources"
	"etcpve/cfs/format/rules/hacheck"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// stateOfPower is the state of an HA resource that asks for the same as a power file.
var stateOfPower = map[string]string{"running": "started", "stopped": "stopped"}

// withPresentStates changes the HA resources of a backup so that they start and stop no guest. Each
// keeps its present state, or takes that of its power file. Without either, or on an offline node
// where HA does not manage it yet, HA ignores it.
func (r restoration) withPresentStates(backup []byte) ([]byte, error) {
	tree := view.Of(r.mount)
	text, err := tree.Text(resources.File)
	present, saved, result := resources.Parse(text), resources.Parse(string(backup)), section.ParseDocument(string(backup), "")
	for _, id := range slices.Sorted(maps.Keys(saved)) {
		_, name, _ := strings.Cut(id, ":")
		vmid, _ := layout.ParseVMID(name) // the save refuses another name
		power, failure := tree.Power(vmid)
		state := cmp.Or(present[id], stateOfPower[power], "ignored")
		if !hacheck.MayAdd(tree, id) {
			state = "ignored"
		}
		if saved.Managed(id) && saved[id] != state {
			failure = errors.Join(failure, result.Set(name, "state", state))
			r.say("%s has the HA state %s; 'ha-manager set %[1]s --state %[3]s' gives it that of the backup", id, state, saved[id])
		}
		err = errors.Join(err, failure)
	}
	return []byte(result.String()), err
}
