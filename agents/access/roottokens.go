package access

import (
	"context"
	"errors"
	"io/fs"
	"maps"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/user"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// rootTokens are the tokens that root has marked as root. The marks are not in user.cfg, which an
// Administrator may edit, and are hidden from copies of the tree, which could bring one back.
type rootTokens struct {
	// Secrets has the digest of each token's secret. So a mark ends with that secret, whoever
	// replaces it and on whichever release.
	Secrets map[string]string `json:"secrets,omitempty"`
}

var rootTokensRecord = pvefs.Record[rootTokens]{Name: kept.Dir + "/root-tokens.json", Format: 1, Remedy: "remove it, and mark the tokens again"}

// isMarked reports whether a token has a mark for the secret that it has in a content of user.TokenFile.
func (t rootTokens) isMarked(id, secrets string) bool {
	secret, _ := user.Secret(secrets, id)
	return secret != "" && t.Secrets[id] == kept.Digest(secret)
}

// hasRootMark is false if the files cannot be read.
func (a *Authenticator) hasRootMark(c Caller) bool {
	content, e1 := a.tree.ReadString(rootTokensRecord.Name)
	marks, e2 := rootTokensRecord.Parse([]byte(content))
	secrets, e3 := a.tree.ReadString(user.TokenFile)
	return errors.Join(e1, e2, e3) == nil && marks.isMarked(c.String(), secrets)
}

// IsRootToken reports whether a caller is a token of root that is marked as root, and has no privilege separation.
func (r Rules) IsRootToken(c Caller) bool {
	if c.User != user.Root || r.hasRootMark == nil {
		return false
	}
	t := r.token(c)
	return t != nil && !t.Privsep && r.hasRootMark(c)
}

// CheckRootMarks fails while a node would ignore the mark, so that the token's rights would depend on the node.
func CheckRootMarks(tree pvefs.Tree) error {
	if !view.Of(tree).AllAnnounce(members.ProtocolSelfService) {
		return errors.New("a token cannot be marked as root while a node runs an older release; upgrade all nodes first")
	}
	return nil
}

// MarkAsRoot marks a token as root for as long as it has a secret, which must be new.
func MarkAsRoot(ctx context.Context, tree pvefs.Tree, c Caller, secret string) error {
	return rootTokensRecord.Edit(pvefs.WithoutChecks(ctx), tree, func(t *rootTokens) error {
		marks := map[string]string{}
		maps.Copy(marks, t.Secrets)
		marks[c.String()] = kept.Digest(secret)
		t.Secrets = marks
		return nil
	})
}

// UnmarkAsRoot removes the mark of a token, if it has one.
func UnmarkAsRoot(ctx context.Context, tree pvefs.Tree, c Caller) error {
	if _, err := tree.Stat(rootTokensRecord.Name); c.User != user.Root || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return rootTokensRecord.Edit(pvefs.WithoutChecks(ctx), tree, func(t *rootTokens) error {
		delete(t.Secrets, c.String())
		return nil
	})
}
