package tpm

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
)

// KnowsProfiles reports whether this machine's libtpms has the profile that Proxmox VE gives to new TPMs.
// swtpm cannot be asked, because an old one runs with a new library too.
func KnowsProfiles() bool {
	libraries, _ := filepath.Glob("/usr/lib/*/libtpms.so.0") // the pattern is valid
	return slices.ContainsFunc(libraries, func(path string) bool {
		code, _ := os.ReadFile(path) // an unreadable one loads nothing
		return bytes.Contains(code, []byte("default-v1"))
	})
}
