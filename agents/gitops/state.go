package gitops

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"golang.org/x/crypto/ssh"

	"etcpve/agents/gitops/gitcall"
	"etcpve/cfs/layout/pvefs"
)

// The agent's files in the tree.
const (
	privateDir = "priv/gitops"
	stateFile  = privateDir + "/state"
	pathsFile  = privateDir + "/paths" // the files of the applied commit, for when a force push has removed that commit
)

var stateRecord = pvefs.Record[state]{Name: stateFile, Format: 1, Remedy: "remove the file to reset the GitOps state", Indent: " "}

// A state is the content of stateFile. It is written in the transaction of each commit, and only
// over what the writer has read. So a commit is applied once, and a node that was replaced applies none.
type state struct {
	Node string `json:"node"` // follows the repository

	Origin string `json:"origin,omitempty"` // URL and branch of Commit
	Path   string `json:"path,omitempty"`
	revision
	Refused string `json:"refused,omitempty"` // the last one that was refused and reported
	Pushed  string `json:"pushed,omitempty"`  // holds local changes, so it is not applied when it arrives
	// OwnPushes are the last ones in the history of Commit, newest first.
	OwnPushes []ownPush `json:"own-pushes,omitempty"`
	// HasIdentities says that identitiesFile belongs to Commit. A release that does not know that file drops this field.
	HasIdentities bool `json:"identities,omitempty"`

	text []byte // as it was read; nil if there is no file
}

// A revision is what the tree has got from the repository.
type revision struct {
	Commit string     `json:"commit,omitempty"` // the last one that was applied
	Freed  freedVMIDs `json:"freed,omitempty"`  // its guests that have been removed since
}

// readFile returns nil for a missing file.
func (a *Agent) readFile(path string) ([]byte, error) {
	content, err := a.Tree.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return content, err
}

func (a *Agent) readState() (state, error) {
	text, err := a.readFile(stateFile)
	if err != nil {
		return state{}, err
	}
	s, err := stateRecord.Parse(text)
	s.text = text
	return s, err
}

func (s state) encode() []byte { return stateRecord.Encode(s) }

// saveState replaces the state, unless another node has done so since it was read.
func (a *Agent) saveState(s *state) error {
	text := s.encode()
	if string(text) == string(s.text) {
		return nil
	}
	if err := a.Tree.MkdirAll(privateDir); err != nil {
		return pvefs.Explain(err)
	}
	if err := a.Tree.SaveOver(stateFile, s.text, text); err != nil {
		return fmt.Errorf("%s: %w", stateFile, err)
	}
	s.text = text
	return nil
}

// publicKey returns the public half of the cluster's SSH key, which it creates if there is none.
func (a *Agent) publicKey() (string, error) {
	const path = privateDir + "/" + gitcall.KeyFile
	key, err := a.readFile(path)
	if err == nil && len(key) == 0 {
		_, private, _ := ed25519.GenerateKey(nil) // the system's random source does not fail
		block, _ := ssh.MarshalPrivateKey(private, "")
		key = pem.EncodeToMemory(block)
		err = a.Tree.SaveOver(path, nil, key)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	signer, err := ssh.ParsePrivateKey(key)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey()))), nil
}
