package definitions

import "etcpve/cfs/format/schema"

// GitOpsFile names the git repository that the cluster follows.
const GitOpsFile = "gitops.cfg"

// GitOps are the keys of GitOpsFile; see etcpve-gitops(7). The URL cannot hold a password, because
// the file is not private.
var GitOps = schema.Keys{
	"url": matches(`(?:https://[^\s@?]+|ssh://(?:[\w.-]+@)?[^\s@]+|[\w.-]+@[\w.-]+:\S+|(?:file://)?/.+)`).
		Expect("https://HOST/PATH, ssh://USER@HOST/PATH, USER@HOST:PATH or an absolute path; for HTTPS, the user name belongs in the key 'username'").
		Help("URL of the git repository (HTTPS or SSH, without a password), or an absolute local path."),
	"branch":        matches(`\w[\w./+-]*`).Help("Branch to follow; the default is main."),
	"path":          matches(`(?:\./)?[\w-][\w.-]*(?:/[\w-][\w.-]*)*/?`).Expect("a directory inside the repository, such as clusters/prod").Help("Follow only this directory of the repository."),
	"mode":          oneOf("apply plan").Help("With plan, only show what the branch would change. The default is apply."),
	"local-changes": oneOf("keep overwrite push").Help("What to do with changes made in the cluster: keep them (the default), overwrite them, or push them to the repository."),
	"force-push":    oneOf("follow refuse").Help("Whether to follow a branch that no longer contains the applied commit. The default is follow, or refuse with signed-only."),
	"signed-only":   boolean().Help("Apply only commits that are signed by a trusted key."),
	"interval":      integer(1, 86400).Help("Seconds between fetches; the default is 30."),
	"username":      text().Help("User name for logging in to the server."),
	"nodes":         named("pve-node-list").Help("Nodes that may fetch the repository, separated by commas. The default is all nodes."),
}
