package edit

import (
	"slices"
	"strings"

	"etcpve/agents/kit/reconcile"
)

// InEffect is the key of the lines in the status document of a VM that have what
// is in effect of a setting whose new value waits: "current: cores: 1".
const InEffect = "current"

// Keys of pending lines in a status that are about no single change of a setting.
const (
	NextStart = "start"    // a start would not find something
	Size      = "size"     // a size= is not the size of its volume
	Snapshot  = "snapshot" // a snapshot's section does not fit its volumes
)

// Waiting returns the settings of a VM that wait, by what its agent says of the
// file, with the values in effect meanwhile; "" where there is none.
func Waiting(said reconcile.Document) map[string]string {
	waiting := map[string]string{}
	for _, p := range said.Pending {
		if !slices.Contains([]string{"power", NextStart, Size, Snapshot}, p.Key) {
			waiting[p.Key] = ""
		}
	}
	for _, line := range said.Values(InEffect) {
		key, value, _ := strings.Cut(line, ": ")
		waiting[key] = value
	}
	return waiting
}

// HiddenPassword stands for the cloud-init password wherever that is shown, and in a status document.
const HiddenPassword = "**********"

// PasswordKey is the setting that HiddenPassword stands for.
const PasswordKey = "cipassword"
