// Package realmtls derives the use of TLS from the settings of an LDAP or Active Directory realm.
package realmtls

import "strings"

// Mode returns the protocol of an LDAP or Active Directory realm, and whether its settings state it.
func Mode(values map[string]string) (mode string, isStated bool) {
	switch {
	case values["mode"] != "":
		return values["mode"], true
	case values["secure"] == "1":
		return "ldaps", true
	case values["port"] == "636":
		return "ldaps", false
	}
	return "ldap+starttls", false
}

// MissingOptions returns the options of pveum that state the defaults for TLS on which a realm relies, or "".
func MissingOptions(realmType string, values map[string]string) string {
	if realmType != "ldap" && realmType != "ad" {
		return ""
	}
	var options []string
	mode, isStated := Mode(values)
	if !isStated {
		options = append(options, "--mode "+mode)
	}
	if mode != "ldap" && values["verify"] == "" {
		options = append(options, "--verify 1")
	}
	return strings.Join(options, " ")
}
