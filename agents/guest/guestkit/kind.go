package guestkit

import "etcpve/cfs/layout"

// Noun is what messages call a guest of a kind.
func Noun(kind layout.Kind) string {
	if kind == layout.LXC {
		return "CT"
	}
	return "VM"
}

// TaskType is what Proxmox VE calls the task that does something with a guest of a
// kind: "start", "snapshot", "migrate", ….
func TaskType(kind layout.Kind, what string) string {
	switch {
	case kind == layout.LXC:
		return "vz" + what
	case what == "migrate":
		return "qmigrate"
	}
	return "qm" + what
}

// Tool is the name of the command line tool for a kind of guest.
func Tool(kind layout.Kind) string {
	if kind == layout.LXC {
		return "pct"
	}
	return "qm"
}
