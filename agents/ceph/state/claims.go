package state

import (
	"fmt"
	"strconv"

	"etcpve/agents/ceph/client"
)

// ClaimPrefix begins the keys in the monitors' key-value store that record which settings the
// agents have made, so that they take back only those.
const ClaimPrefix = "etcpve/"

// FormatClaim has the version of all other claims. Claims without it have format 1.
const FormatClaim = "format"

// ClaimsFormat is the version that this release reads and writes.
const ClaimsFormat = 1

// checkFormat refuses the claims of a later release, which this one could misread or delete.
func checkFormat(claims map[string]string) error {
	text, numbered := claims[FormatClaim]
	if format, err := strconv.Atoi(text); numbered && (err != nil || format > ClaimsFormat) {
		return fmt.Errorf("the records below %s in Ceph's key-value store have format %q, and this release reads up to %d; upgrade this node", ClaimPrefix, text, ClaimsFormat)
	}
	return nil
}

// Claim returns the command that records a claim.
func Claim(key, value string) client.Command {
	return client.Command{Prefix: "config-key set", Args: client.Args{"key": ClaimPrefix + key, "val": value}}
}

// Unclaim returns the command that removes a claim.
func Unclaim(key string) client.Command {
	return client.Command{Prefix: "config-key rm", Args: client.Args{"key": ClaimPrefix + key}}
}
