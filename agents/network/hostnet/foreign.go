package hostnet

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"etcpve/cfs/format/interfaces"
)

// foreignInterfaces returns the interfaces that another program manages, each with the reason to
// leave it alone. The engine also leaves alone what is built on them.
func (n Node) foreignInterfaces(f *interfaces.File, all []Link) map[string]string {
	reasons := map[string]string{}
	hasNetworkd, hasNetworkManager := n.isActive("systemd-networkd"), n.isActive("NetworkManager")
	for _, l := range all {
		switch {
		case l.Name == "lo":
		case hasNetworkd && n.networkdFile(l) != "":
			reasons[l.Name] = fmt.Sprintf("systemd-networkd manages it; remove %s and run 'networkctl reload'", n.networkdFile(l))
		case hasNetworkManager && n.networkManagerUses(l):
			reasons[l.Name] = "NetworkManager manages it; add it to unmanaged-devices in NetworkManager.conf"
		}
	}
	for name, i := range f.Interfaces {
		if i.HasOption("wpa-") {
			reasons[name] = "wireless cards are left to ifupdown"
		}
	}
	return reasons
}

// isActive reports whether a service runs. The files of both managers stay in /run when they stop.
func (n Node) isActive(service string) bool {
	return n.has("run/systemd/units/invocation:" + service + ".service")
}

// valueIn returns that of a line KEY=VALUE in a file, "" if there is none.
func valueIn(path, key string) string {
	content, _ := os.ReadFile(path)
	for line := range strings.Lines(string(content)) {
		if value, found := strings.CutPrefix(line, key+"="); found {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// networkdFile returns the file by which systemd-networkd configures a link, or "".
func (n Node) networkdFile(l Link) string {
	state := n.machine("run/systemd/netif/links/" + strconv.Itoa(l.Index))
	if valueIn(state, "ADMIN_STATE") == "unmanaged" {
		return ""
	}
	return valueIn(state, "NETWORK_FILE")
}

// networkManagerUses reports whether NetworkManager has activated a profile on a link. It also makes
// up a profile for each link that others have configured, and marks it as external.
func (n Node) networkManagerUses(l Link) bool {
	state := n.machine("run/NetworkManager/devices/" + strconv.Itoa(l.Index))
	profile := valueIn(state, "connection-uuid")
	if profile == "" || valueIn(state, "managed") == "false" {
		return false
	}
	generated, _ := filepath.Glob(n.machine("run/NetworkManager/system-connections/*"))
	for _, path := range generated {
		if valueIn(path, "uuid") == profile && valueIn(path, "external") == "true" {
			return false
		}
	}
	return true
}
