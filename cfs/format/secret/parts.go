package secret

import (
	"slices"
	"strings"

	"etcpve/cfs/format/lazyregexp"
)

// variableName goes by the name, because no schema knows the variables of an application.
var variableName = lazyregexp.New(`(?i)passw|passphrase|secret|token|credential|apikey|(^|_)(pass|key)($|_)|_pwd$`)

// IsVariable reports whether a variable of a container's environment has the name of a secret.
func IsVariable(name string) bool { return variableName.MatchString(name) }

// IsMountOption reports whether an option of a mount holds the password of a CIFS share, or the key for CephFS.
func IsMountOption(name string) bool {
	return slices.Contains([]string{"password", "password2", "pass", "pass2", "secret"}, name)
}

// variablesIn returns the values of the secret variables in a container's setting env.
func variablesIn(env string) (values []string) {
	for variable := range strings.SplitSeq(env, "\x00") {
		if name, value, _ := strings.Cut(variable, "="); value != "" && IsVariable(name) {
			values = append(values, value)
		}
	}
	return values
}
