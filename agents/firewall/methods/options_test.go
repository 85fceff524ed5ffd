package methods

import (
	"fmt"
	"strings"
	"testing"

	compiler "etcpve/agents/firewall"
	"etcpve/cfs/format/firewall"
)

// TestDefaultsAreThoseInEffect writes the default of each switch and policy into its file, which must
// change no rule. Forms show these defaults, and show a switch without one as off.
func TestDefaultsAreThoseInEffect(t *testing.T) {
	rules := func(scope firewall.Scope, line string) string {
		file := func(of firewall.Scope) *firewall.Document {
			text := "[OPTIONS]\nenable: 1\n"
			if of == scope {
				text += line
			}
			return firewall.Parse(of, "x.fw", text)
		}
		guest := compiler.Guest{VMID: 100, Rules: file(firewall.Guest), NICs: []compiler.NIC{{MAC: "BC:24:11:00:00:01", Bridge: "vmbr0", Firewall: true}}}
		compiled, _ := compiler.Compile(compiler.Input{Cluster: file(firewall.Cluster), Host: file(firewall.Host), Guests: []compiler.Guest{guest}})
		return compiled.String()
	}
	for _, scope := range []firewall.Scope{firewall.Cluster, firewall.Host, firewall.Guest} {
		for key, rule := range optionKeys(scope) {
			if key == "enable" || rule.Type != "boolean" && !strings.HasPrefix(key, "policy_") {
				continue
			}
			line := key + ": 0\n"
			if rule.Default != nil {
				line = fmt.Sprintf("%s: %v\n", key, rule.Default)
			}
			if got, want := rules(scope, line), rules(scope, ""); got != want {
				t.Errorf("with the default %q, the rules are\n%s\nand without it\n%s", line, got, want)
			}
		}
	}
}
