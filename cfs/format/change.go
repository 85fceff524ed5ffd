package format

import (
	"strings"

	"etcpve/cfs/format/firewall"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// CheckChange refuses content that is valid by itself, but nearly always a slip when it replaces old: a new
// line of a guest that cannot take effect, or an empty file in the place of firewall rules that are in force.
// Callers let it pass if the writer has confirmed it, or puts an earlier version back.
func CheckChange(t Tree, path, old, content string) (problems []text.Error) {
	if g, isGuest := layout.GuestOf(path); isGuest {
		problems = guest.Ineffective(g.Kind, old, content)
	} else if IsBlank(content) && !IsBlank(old) && isFirewallInForce(t, path, old) {
		problems = []text.Error{{Message: "the file would be empty, but its firewall rules are in force; set 'enable: 0' to switch them off, or remove the file"}}
	}
	for i := range problems {
		problems[i].File = path
	}
	return problems
}

// IsBlank reports whether a file holds nothing but white space.
func IsBlank(content string) bool { return strings.Trim(content, " \t\r\n\ufeff") == "" }

// isFirewallInForce reports whether path is a firewall file whose content decides on packets.
func isFirewallInForce(t Tree, path, content string) bool {
	scope, isRules := firewall.ScopeOf(path)
	if !isRules {
		return false
	}
	// A node's firewall is on unless its file says otherwise, so that file counts either way.
	isEnabled := scope == firewall.Host || firewall.Parse(scope, path, content).Enabled("enable", false)
	if scope == firewall.Cluster || !isEnabled {
		return isEnabled
	}
	cluster, err := t.Text(layout.ClusterFirewall)
	return err != nil || firewall.Parse(firewall.Cluster, layout.ClusterFirewall, cluster).Enabled("enable", false)
}
