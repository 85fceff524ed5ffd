package definitions

import "etcpve/cfs/format/schema"

// GitOpsFile names the git repository that the cluster follows.
const GitOpsFile = "gitops.cfg"

// GitOps are the keys of GitOpsFile; see etcpve-gitops(7). The URL cannot hold a password, because
// the file is not private.
var GitOps = schema.Keys{
	"url":           matches(`(?:https://[^\s@?]+|ssh://(?:[\w.-]+@)?[^\s@]+|[\w.-]+@[\w.-]+:\S+|(?:file://)?/.+)`),
	"branch":        matches(`\w[\w./+-]*`),
	"path":          matches(`[\w-][\w.-]*(?:/[\w-][\w.-]*)*/?`),
	"mode":          oneOf("apply plan"),
	"local-changes": oneOf("keep overwrite push"),
	"force-push":    oneOf("follow refuse"),
	"signed-only":   boolean(),
	"interval":      integer(1, 86400),
	"username":      text(),
	"nodes":         named("pve-node-list"),
}
