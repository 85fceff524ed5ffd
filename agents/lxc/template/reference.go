package template

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"strings"

	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"

	"etcpve/cfs/layout/pvefs"
)

// Scheme begins the name of an image that a registry has: docker://HOST/NAME:TAG.
const Scheme = "docker://"

// Files of the tree that say how registries are reached.
const (
	mirrorsFile = "registries.cfg"
	loginsFile  = "priv/registry-auth.json" // as "podman login --authfile" writes it
)

const dockerHub = "docker.io"

// parseReference reads the name of an image, and adds what Docker lets people leave out: its own
// registry, "library" for the official images there, and the tag "latest". A digest overrides a tag.
func parseReference(name string) (registry.Reference, error) {
	host, path, found := strings.Cut(strings.TrimPrefix(name, Scheme), "/")
	if !found || host != "localhost" && !strings.ContainsAny(host, ".:") && !strings.HasPrefix(name, Scheme) {
		host, path = dockerHub, strings.TrimPrefix(name, Scheme)
	}
	if host == "index.docker.io" || host == "registry-1.docker.io" {
		host = dockerHub
	}
	if host == dockerHub && !strings.Contains(path, "/") {
		path = "library/" + path
	}
	ref, err := registry.ParseReference(host + "/" + path)
	if err != nil {
		return ref, fmt.Errorf("%s: expected a registry image as %sHOST/NAME:TAG, optionally with @sha256:DIGEST: %w", name, Scheme, err)
	}
	ref.Reference = cmp.Or(ref.Reference, "latest")
	return ref, nil
}

// readMirrors returns the mirrors of a registry. A line of the file has a registry, then its mirrors.
func readMirrors(tree pvefs.Tree, host string) (mirrors []*url.URL, err error) {
	text, err := tree.ReadFile(mirrorsFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 || words[0] != host {
			continue
		}
		for _, word := range words[1:] {
			mirror, err := parseEndpoint(word)
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %w", mirrorsFile, i+1, err)
			}
			mirrors = append(mirrors, mirror)
		}
	}
	return mirrors, nil
}

// parseEndpoint reads [http[s]://]HOST[:PORT][/PREFIX]. Without a scheme, only this machine is asked without TLS.
func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	at, err := url.Parse(text)
	if err != nil || at.Host == "" || at.User != nil || at.Scheme != "" && at.Scheme != "http" && at.Scheme != "https" {
		return nil, errors.New("expected [http[s]://]HOST[:PORT][/PREFIX]") // the text may have a password
	}
	if ip, err := netip.ParseAddr(at.Hostname()); at.Hostname() == "localhost" || err == nil && ip.IsLoopback() {
		at.Scheme = cmp.Or(at.Scheme, "http")
	}
	return at, nil
}

// logins looks up the cluster's login for a registry. It never runs a credential helper.
func logins(tree pvefs.Tree) auth.CredentialFunc {
	return func(ctx context.Context, host string) (login auth.Credential, err error) {
		store, err := credentials.NewFileStore(tree.Path(loginsFile))
		names := []string{host}
		if host == "registry-1.docker.io" {
			names = append(names, dockerHub, "index.docker.io") // as podman and docker call it
		}
		for i := 0; i < len(names) && err == nil && login == auth.EmptyCredential; i++ {
			login, err = store.Get(ctx, names[i])
		}
		if err != nil { // whose text may quote a password
			return login, fmt.Errorf("%s cannot be read, or is not in the format of containers-auth.json(5)", loginsFile)
		}
		return login, nil
	}
}
