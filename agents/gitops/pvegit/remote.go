package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"etcpve/agents/gitops/gitcall"
)

// The references of a clone.
const (
	fetchedRef  plumbing.ReferenceName = "refs/remotes/origin/followed"
	outgoingRef plumbing.ReferenceName = "refs/heads/outgoing"
)

// answerTimeout is how long a server may take to accept a connection, or to begin its answer.
const answerTimeout = 30 * time.Second

func (c clone) remote() *git.Remote {
	return git.NewRemote(c.objects, &config.RemoteConfig{Name: git.DefaultRemoteName, URLs: []string{c.URL}})
}

// credentials returns how to log in, and the certificates that are trusted besides the system's.
func (c clone) credentials() (auth transport.AuthMethod, authorities []byte, err error) {
	endpoint, err := transport.NewEndpoint(c.URL)
	switch {
	case err != nil || endpoint.Protocol == "file":
		return nil, nil, err
	case endpoint.Protocol == "ssh":
		auth, err = c.sshLogin(endpoint)
		return auth, nil, err
	case endpoint.Protocol != "https":
		return nil, nil, fmt.Errorf("the protocol %s is not supported", endpoint.Protocol)
	}
	http.DefaultTransport.(*http.Transport).ResponseHeaderTimeout = 2 * answerTimeout
	token, err := c.secret(gitcall.TokenFile)
	if len(token) > 0 {
		auth = &githttp.BasicAuth{Username: cmp.Or(c.Username, "git"), Password: strings.TrimSpace(string(token))}
	}
	authorities, err2 := c.secret(gitcall.CAFile)
	return auth, authorities, errors.Join(err, err2)
}

// An sshLogin is a complete configuration, so that root's SSH agent and known hosts play no part.
type sshLogin struct{ config ssh.ClientConfig }

func (sshLogin) Name() string                               { return gitssh.PublicKeysName }
func (sshLogin) String() string                             { return gitssh.PublicKeysName }
func (l sshLogin) ClientConfig() (*ssh.ClientConfig, error) { return &l.config, nil }

func (c clone) sshLogin(endpoint *transport.Endpoint) (transport.AuthMethod, error) {
	gitssh.DefaultSSHConfig = nil // only one node would have root's ~/.ssh/config
	key, err := c.secret(gitcall.KeyFile)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.ParsePrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(c.Secrets, gitcall.KeyFile), err)
	}
	file := filepath.Join(c.Secrets, gitcall.KnownHostsFile)
	if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) {
		server := endpoint.Host
		if endpoint.Port != 0 && endpoint.Port != gitssh.DefaultPort {
			server = fmt.Sprintf("-p %d %s", endpoint.Port, server)
		}
		return nil, fmt.Errorf("the server's host key has to be in %s; 'ssh-keyscan %s' prints it", file, server)
	}
	hosts, err := gitssh.NewKnownHostsDb(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	check := func(host string, address net.Addr, key ssh.PublicKey) error {
		err := hosts.HostKeyCallback()(host, address, key)
		if _, isOther := errors.AsType[*knownhosts.KeyError](err); isOther {
			return fmt.Errorf("the host key of %s (%s) is not in %s", host, ssh.FingerprintSHA256(key), file)
		}
		return err
	}
	return sshLogin{ssh.ClientConfig{
		User: cmp.Or(endpoint.User, "git"), Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}, Timeout: answerTimeout, HostKeyCallback: check,
		HostKeyAlgorithms: hosts.HostKeyAlgorithms(net.JoinHostPort(strings.Trim(endpoint.Host, "[]"), strconv.Itoa(cmp.Or(endpoint.Port, gitssh.DefaultPort)))),
	}}, nil
}

func (c clone) fetch(known []string) (f gitcall.Fetched, err error) {
	auth, authorities, err := c.credentials()
	if err != nil {
		return f, err
	}
	if _, err := c.head(); err != nil && !errors.Is(err, plumbing.ErrReferenceNotFound) {
		return f, damaged(err)
	}
	err = c.connect(func(proxy transport.ProxyOptions) error {
		return c.download(git.FetchOptions{Tags: git.NoTags, Auth: auth, CABundle: authorities, ProxyOptions: proxy})
	})
	if errors.Is(err, git.NoMatchingRefSpecError{}) || errors.Is(err, transport.ErrEmptyRemoteRepository) {
		return f, fmt.Errorf("the repository has no branch '%s'", c.Branch)
	} else if err != nil && !errors.Is(err, git.NoErrAlreadyUpToDate) {
		return f, err
	}
	head, err := c.head()
	if err != nil {
		return f, damaged(err)
	}
	commits := []*object.Commit{head}
	for _, hash := range known {
		after, found, err := c.commitsAfter(plumbing.NewHash(hash), head)
		if err != nil {
			return f, damaged(err)
		}
		if found {
			f.Since, commits = hash, after
			break
		}
	}
	f.Head = head.Hash.String()
	f.Related = f.Since == "" && slices.ContainsFunc(known, func(hash string) bool { return c.isRelated(plumbing.NewHash(hash), head) })
	f.Commits, err = c.describe(commits)
	return f, err
}

// connect runs an operation through the proxy, if there is one. If that fails, it tries without: the
// server may be inside the network that the proxy leads out of.
func (c clone) connect(operation func(transport.ProxyOptions) error) error {
	err := operation(transport.ProxyOptions{URL: c.Proxy})
	if c.Proxy == "" || err == nil || errors.Is(err, git.NoErrAlreadyUpToDate) {
		return err
	}
	direct := operation(transport.ProxyOptions{})
	if direct == nil || errors.Is(direct, git.NoErrAlreadyUpToDate) {
		return direct
	}
	return fmt.Errorf("through the proxy: %w; without it: %w", err, direct)
}

// download fetches the branch or tag.
func (c clone) download(o git.FetchOptions) error {
	source := plumbing.NewBranchReferenceName(c.Branch)
	if c.IsTag() {
		source = plumbing.ReferenceName(c.Branch)
	}
	o.RefSpecs = []config.RefSpec{config.RefSpec("+" + source + ":" + fetchedRef)}
	err := c.remote().Fetch(&o)
	if err == nil || !strings.Contains(err.Error(), "status code: 400") {
		return err
	}
	// Azure DevOps refuses clients without multi_ack. go-git reads that negotiation only if it offers
	// no commits of its own, so such a server sends the whole history.
	transport.UnsupportedCapabilities = []capability.Capability{capability.ThinPack}
	if err := c.objects.RemoveReference(fetchedRef); err != nil {
		return err
	}
	return c.remote().Fetch(&o)
}

// isRelated reports whether the clone has a commit that shares history with the head.
func (c clone) isRelated(hash plumbing.Hash, head *object.Commit) bool {
	other, err := object.GetCommit(c.objects, hash)
	if err != nil {
		return false
	}
	bases, err := other.MergeBase(head)
	return err == nil && len(bases) > 0
}

func (c clone) head() (*object.Commit, error) {
	ref, err := c.objects.Reference(fetchedRef)
	if err != nil {
		return nil, err
	}
	if tag, err := object.GetTag(c.objects, ref.Hash()); err == nil { // an annotated one
		return tag.Commit()
	}
	return object.GetCommit(c.objects, ref.Hash())
}

// commitsAfter returns the states that the branch has had since a commit, oldest first: the first
// parents of its head that descend from that commit. A merge thus counts as one commit.
func (c clone) commitsAfter(hash plumbing.Hash, head *object.Commit) (after []*object.Commit, found bool, err error) {
	since, err := object.GetCommit(c.objects, hash)
	if errors.Is(err, plumbing.ErrObjectNotFound) {
		return nil, false, nil
	}
	for commit := head; err == nil; commit, err = commit.Parent(0) {
		if found = commit.Hash == hash; found {
			break
		}
		if after = append(after, commit); commit.NumParents() == 0 {
			break
		}
	}
	if err == nil && !found { // it may have been merged in as a second parent, as git pull does
		n := 0
		for descends := true; descends && err == nil && n < len(after); {
			if descends, err = since.IsAncestor(after[n]); descends {
				n++
			}
		}
		after, found = after[:n], n > 0
	}
	slices.Reverse(after)
	return after, found, err
}

func (c clone) describe(commits []*object.Commit) (all []gitcall.Commit, err error) {
	var trusted signers
	if c.SignedOnly {
		if trusted, err = c.loadSigners(); err != nil {
			return nil, err
		}
	}
	for _, commit := range commits {
		subject, _, _ := strings.Cut(strings.TrimSpace(commit.Message), "\n")
		d := gitcall.Commit{Hash: commit.Hash.String(), Email: commit.Author.Email, Subject: subject}
		if c.SignedOnly {
			if err := trusted.verify(commit); err != nil {
				d.Untrusted = err.Error()
			}
		}
		all = append(all, d)
	}
	return all, nil
}

// push never forces: if somebody else was quicker, it fails.
func (c clone) push(commit string) error {
	auth, authorities, err := c.credentials()
	if err != nil {
		return err
	}
	if err := c.objects.SetReference(plumbing.NewHashReference(outgoingRef, plumbing.NewHash(commit))); err != nil {
		return err
	}
	spec := config.RefSpec(outgoingRef + ":" + plumbing.NewBranchReferenceName(c.Branch))
	err = c.connect(func(proxy transport.ProxyOptions) error {
		return c.remote().Push(&git.PushOptions{RefSpecs: []config.RefSpec{spec}, Auth: auth, CABundle: authorities, ProxyOptions: proxy})
	})
	if errors.Is(err, git.NoErrAlreadyUpToDate) {
		err = nil
	}
	return errors.Join(err, c.objects.RemoveReference(outgoingRef))
}
