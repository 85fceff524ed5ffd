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

// VariableName returns the name of the variable that a container's setting sets, or "".
func VariableName(r guest.Raw) string {
	if name, _, hasValue := strings.Cut(r.Value, "="); hasValue && slices.Contains(environmentKeys, r.Key) {
		return name
	}
	return ""
}

// SecretVariable is VariableName for a variable that has the name of a secret, or a URL with credentials or a query.
func SecretVariable(r guest.Raw) string {
	if name := VariableName(r); secret.IsVariable(name) || secret.MaskURLs(r.Value) != r.Value {
		return name
	}
	return ""
}

// hasVariables reports whether a field can set variables. Answers and the status have all raw settings under "lxc".
func (f field) hasVariables() bool { return f.key == "lxc" || slices.Contains(environmentKeys, f.key) }

// assignment matches the name of a variable, also in raw settings that are joined by "; ".
var assignment = lazyregexp.New(`(?:^|[;:] )([^\s=]+)=`)

// maskVariables masks the values of the secret variables in a list that is separated by NUL characters.
// Within an item nothing marks the end of a value, so the mask covers the rest of it.
func maskVariables(list string) string {
	items := strings.Split(list, "\x00")
	for i, item := range items {
		hasSecretURL := secret.MaskURLs(item) != item
		for _, m := range assignment.FindAllStringSubmatch(item, -1) {
			if hasSecretURL || secret.IsVariable(m[1]) {
				items[i] = item[:strings.Index(item, m[0])] + m[0] + secret.Mask
				break
			}
		}
	}
	return secret.MaskURLs(strings.Join(items, "\x00"))
}
