package redact

import (
	"slices"
	"strings"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/secret"
)

// environmentKeys set a variable of a container's environment.
var environmentKeys = []string{"env", "lxc.environment", "lxc.environment.runtime"}

// secretName goes by the name, because no schema knows the variables of an application.
var secretName = lazyregexp.New(`(?i)passw|passphrase|secret|token|credential|apikey|(^|_)(pass|key)($|_)|_pwd$`)

// VariableName returns the name of the variable that a container's setting sets, or "".
func VariableName(r guest.Raw) string {
	if name, _, hasValue := strings.Cut(r.Value, "="); hasValue && slices.Contains(environmentKeys, r.Key) {
		return name
	}
	return ""
}

// SecretVariable is VariableName for a variable that has the name of a secret, or a URL with credentials or a query.
func SecretVariable(r guest.Raw) string {
	if name := VariableName(r); secretName.MatchString(name) || secret.MaskURLs(r.Value) != r.Value {
		return name
	}
	return ""
}

// maskVariable masks the value in a line that sets a secret variable.
func maskVariable(line string) string {
	at := strings.IndexAny(line, ":=")
	if at < 0 {
		return line
	}
	value := strings.TrimLeft(line[at+1:], " \t")
	if name := SecretVariable(guest.Raw{Key: strings.TrimSpace(line[:at]), Value: value}); name != "" {
		return strings.TrimSuffix(line, value) + name + "=" + secret.Mask
	}
	return line
}
