package tasks

import (
	"slices"
	"strings"
)

// destructiveTypes delete or overwrite data, whatever their keys say.
var destructiveTypes = strings.Fields(`qmrollback vzrollback qmdelsnapshot vzdelsnapshot qmdestroy vzdestroy qmrestore vzrestore
	trashempty imgdel failover failback standbydestroy wipedisk diskinit lvmremove lvmthinremove dirremove zfsremove`)

// IsDestructive reports whether a request deletes or overwrites data. The parameters are those
// that Normalize returns.
func IsDestructive(name string, params map[string]string) bool {
	switch name {
	case "qmconfig", "vzconfig":
		return params["force"] == "1" || strings.Contains(params["delete"], "unused")
	case "vzcreate":
		return params["force"] == "1"
	}
	return slices.Contains(destructiveTypes, name)
}
