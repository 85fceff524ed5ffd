// Package resources lists the guests that ha/resources.cfg puts under HA management, for code that
// must leave them alone.
package resources

import (
	"cmp"
	"strconv"
	"strings"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/layout"
)

// File is what Parse reads, relative to /etc/pve.
const File = "ha/resources.cfg"

// RulesFile says where and beside what they may run.
const RulesFile = "ha/rules.cfg"

// Services are the states that are asked for, by service: "vm:100", "ct:101".
type Services map[string]string

// Parse reads the text of File. A service that does not say is to be started. An unknown state or group stops
// its section, so HA ignores the service, and its guest stays as it is.
func Parse(text string) Services {
	all := Services{}
	for _, s := range section.ParseDocument(text, "").Sections {
		state, _ := s.Get("state")
		if definitions.HAResources.WhyStopped(s) != nil {
			state = "ignored"
		}
		all[s.Type+":"+s.ID] = cmp.Or(state, "started")
	}
	return all
}

// ID returns the name of a guest as a service.
func ID(kind layout.Kind, vmid uint32) string {
	prefix := "vm:"
	if kind == layout.LXC {
		prefix = "ct:"
	}
	return prefix + strconv.FormatUint(uint64(vmid), 10)
}

// Guest is the inverse of ID. The VMID is 0 for an invalid name.
func Guest(id string) (layout.Kind, uint32) {
	prefix, number, _ := strings.Cut(id, ":")
	vmid, _ := layout.ParseVMID(number)
	if prefix == "ct" {
		return layout.LXC, vmid
	}
	return layout.QEMU, vmid
}

// Named reports whether a service stands in the file, whatever is asked for.
func (s Services) Named(id string) bool { return s[id] != "" }

// Managed reports whether the HA manager starts, stops and moves a service. One
// that it is to ignore is left to everybody else.
func (s Services) Managed(id string) bool { return s.Named(id) && s[id] != "ignored" }
