package hostnet

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// managedByOthers returns the interfaces that another network manager has, each with the reason to
// leave it alone. The engine also leaves alone what is built on them.
func (n Node) managedByOthers(all []Link) map[string]string {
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
	return reasons
}

// leaveToIfupdown makes the engine's configuration. Wireless cards and PPP are not in it, and only get
// a warning, if there is an ifupdown to bring them up and nothing is built on them.
func (t *target) leaveToIfupdown(isInstalled bool) {
	t.config, t.leftToIfupdown = t.described, map[string]bool{}
	t.config.Links, t.config.Invalid = maps.Clone(t.described.Links), maps.Clone(t.described.Invalid)
	isLower := map[string]bool{}
	for name := range t.described.Links {
		for _, lower := range t.file.Lower(name) {
			isLower[lower] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.file.Interfaces)) {
		reason := t.file.Interfaces[name].NeedsIfupdown()
		if reason == "" {
			continue
		}
		t.foreign[name], t.leftToIfupdown[name] = reason, isInstalled
		if isInstalled && !isLower[name] && t.config.Links[name] != nil {
			delete(t.config.Links, name)
			delete(t.config.Invalid, name)
			t.warnings = append(t.warnings, name+": "+reason)
		}
	}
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
