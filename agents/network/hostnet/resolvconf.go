package hostnet

import (
	"slices"
	"strings"

	"etcpve/agents/network/links/spec"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/shellwords"
)

// The scripts by which ifupdown passes the dns- options of a stanza to the package resolvconf.
const (
	resolvconfUp   = "etc/network/if-up.d/000resolvconf"
	resolvconfDown = "etc/network/if-down.d/resolvconf"
)

// addResolvconf has the scripts of resolvconf run for the stanzas with dns- options. Where that package
// is installed, the node would otherwise boot without DNS servers.
func (n Node) addResolvconf(t *target) {
	if !n.has(resolvconfUp) {
		return
	}
	for _, s := range t.file.Stanzas {
		l, variables := t.described.Links[s.Name], ""
		for _, key := range []string{"dns-nameservers", "dns-nameserver", "dns-search", "dns-domain", "dns-sortlist"} {
			var values []string
			for _, o := range s.Lines {
				if o.Key == key {
					values = append(values, o.Value)
				}
			}
			if len(values) > 0 {
				variables += "IF_" + strings.ToUpper(strings.ReplaceAll(key, "-", "_")) + "=" + shellwords.Quote(strings.Join(values, "\n")) + " "
			}
		}
		if l == nil || variables == "" {
			continue
		}
		l.Commands = append(l.Commands,
			spec.Command{Phase: spec.PostUp, Text: variables + shellwords.Quote(n.machine(resolvconfUp)), Family: s.Family, Method: s.Method},
			spec.Command{Phase: spec.PreDown, Text: variables + shellwords.Quote(n.machine(resolvconfDown)), Family: s.Family, Method: s.Method})
		t.described.Ignored = slices.DeleteFunc(t.described.Ignored, func(e *interfaces.Error) bool { return e.Interface == s.Name && strings.HasPrefix(e.Key, "dns-") })
	}
}
