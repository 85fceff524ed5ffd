package gitops

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/schema"
	keyvalues "etcpve/cfs/format/settings"
	"etcpve/cfs/layout/pvefs"
)

// credentialFiles are the files in privateDir, by the parameter that sets each.
var credentialFiles = map[string]string{"token": gitcall.TokenFile, "known-hosts": gitcall.KnownHostsFile, "allowed-signers": gitcall.SSHSignersFile}

// Methods read and change gitops.cfg and its credentials. They are for root alone, like those files.
// The agent need not run.
func (a *Agent) Methods() []method.Method {
	keys := definitions.GitOps.With(schema.Keys{
		"token":           schema.Text().Long(4096).Help("Password or access token for HTTPS. It is stored in a private file and never shown."),
		"known-hosts":     schema.Text().Help("Host keys of the SSH server, as ssh-keyscan prints them."),
		"allowed-signers": schema.Text().Help("SSH keys that may sign commits, one line EMAIL KEYTYPE KEY for each."),
		"delete":          schema.KeysToDelete(),
	})
	const at = " /etcpve/gitops"
	return []method.Method{
		{At: "GET" + at, Text: "Show which git repository the cluster follows (gitops.cfg).", For: method.Root, Do: a.showSettings},
		{At: "PUT" + at, Text: "Follow a git repository, or change how it is followed.", For: method.Root, Do: method.Silent(a.changeSettings), Keys: keys},
		{At: "POST" + at + "/follow", Text: "End the mode plan, if the branch is still at the commit whose plan you have read.", For: method.Root, Do: method.Silent(a.applyPlan),
			Keys: schema.Keys{"commit": schema.Matching(`[0-9a-f]{40}`).Must().Help("The commit whose plan you have read.")}},
		{At: "DELETE" + at, Text: "Stop following the git repository, and delete its token. The configuration stays as it is.", For: method.Root, Do: method.Silent(a.stopFollowing)},
	}
}

func (a *Agent) showSettings(context.Context, *method.Call) (any, error) {
	content, err := a.readFile(definitions.GitOpsFile)
	if err != nil {
		return nil, err
	}
	r := method.Record{}
	for _, s := range keyvalues.Parse(string(content)).Settings() {
		r[s.Key] = method.Typed(definitions.GitOps[s.Key], s.Value)
	}
	for key, name := range credentialFiles {
		if name == gitcall.TokenFile {
			continue
		}
		content, err := a.readFile(privateDir + "/" + name)
		if err != nil {
			return nil, err
		}
		r.Put(key, string(content))
	}
	return r, nil
}

// changeSettings saves the credentials first, because the agent fetches as soon as the settings change.
func (a *Agent) changeSettings(ctx context.Context, c *method.Call) error {
	changes := map[string]string{}
	for _, key := range schema.SplitList(c.Values["delete"]) {
		changes[key] = ""
	}
	maps.Copy(changes, c.Values)
	delete(changes, "delete")
	edit := func(text string) (string, error) { return a.withChanges(text, changes) }
	content, err := a.readFile(definitions.GitOpsFile)
	if err != nil {
		return err
	}
	if _, err := edit(string(content)); err != nil { // a refused call changes no credentials
		return err
	}
	for key, name := range credentialFiles {
		if value, isGiven := changes[key]; isGiven {
			if err := a.saveCredential(name, value); err != nil {
				return fmt.Errorf("save %s: %w", key, err)
			}
		}
	}
	return a.Tree.Edit(ctx, definitions.GitOpsFile, edit)
}

// applyPlan asks the server for the head of the branch, because the plan is as old as the last fetch.
func (a *Agent) applyPlan(ctx context.Context, c *method.Call) error {
	state, err := a.readState()
	if err != nil {
		return err
	}
	if state.Node != "" && state.Node != a.Node { // perhaps no other node can reach the repository
		c.Values["node"] = state.Node
		return method.ErrElsewhere
	}
	config, err := a.readFile(definitions.GitOpsFile)
	if err != nil {
		return err
	}
	s, err := a.parseSettings(config)
	if err != nil {
		return err
	}
	fetched, err := s.Fetch(ctx)
	if err != nil {
		return err
	}
	if planned := c.Values["commit"]; fetched.Head != planned {
		_ = os.Chtimes(a.Tree.Path(definitions.GitOpsFile), time.Time{}, time.Now()) // starts a round; else the new plan comes after the interval
		return &method.Refusal{Status: http.StatusConflict,
			Text: fmt.Sprintf("nothing was applied, because the branch has moved from commit %s to %s: read the new plan", short(planned), short(fetched.Head))}
	}
	applying, err := a.withChanges(string(config), map[string]string{"mode": ""})
	if err != nil {
		return err
	}
	return a.Tree.SaveOver(definitions.GitOpsFile, config, []byte(applying))
}

// withChanges returns gitops.cfg with some settings changed, or deleted if their value is "". It
// refuses a result that the agent could not follow.
func (a *Agent) withChanges(text string, changes map[string]string) (string, error) {
	file := keyvalues.Parse(text)
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		switch {
		case credentialFiles[key] != "":
		case changes[key] == "":
			file.Delete(key)
		default:
			if err := file.Set(key, changes[key]); err != nil {
				return "", err
			}
		}
	}
	_, err := a.parseSettings([]byte(file.String()))
	return file.String(), err
}

// saveCredential writes a file in privateDir, or removes it if there is no content.
func (a *Agent) saveCredential(name, content string) error {
	path := filepath.Join(privateDir, name)
	if content == "" {
		return pvefs.IgnoreMissing(a.Tree.Remove(path))
	}
	if err := a.Tree.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	return a.Tree.Save(path, []byte(strings.TrimSpace(content)+"\n"))
}

// stopFollowing also deletes the token, which would otherwise be sent to the next repository's server.
func (a *Agent) stopFollowing(context.Context, *method.Call) error {
	if err := pvefs.IgnoreMissing(a.Tree.Remove(definitions.GitOpsFile)); err != nil {
		return err
	}
	return a.saveCredential(gitcall.TokenFile, "")
}
