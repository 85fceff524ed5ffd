// Package proxy connects to URLs outside the cluster through the http_proxy of datacenter.cfg, with
// an idle timeout. Nodes talk to each other directly.
package proxy

import (
	"errors"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/net/http/httpproxy"

	"etcpve/agents/kit/systemca"
	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/layout/pvefs"
)

// patience is how long a server may take for each step until its answer begins.
const patience = 30 * time.Second

// Client returns a client for a few requests.
func Client(tree pvefs.Tree) *http.Client { return &http.Client{Transport: Transport(tree)} }

// Transport is what such a client stands on, for who has wishes besides.
func Transport(tree pvefs.Tree) *http.Transport {
	return &http.Transport{
		Proxy:       func(r *http.Request) (*url.URL, error) { return choose(tree, r.URL) },
		DialContext: (&net.Dialer{Timeout: patience}).DialContext, TLSHandshakeTimeout: patience, ResponseHeaderTimeout: patience,
		TLSClientConfig:   systemca.Config(),
		DisableKeepAlives: true, // nobody closes a client
	}
}

// choose returns the proxy for a server, nil for none. Where datacenter.cfg has none, that
// of the environment counts; no_proxy counts always, and this machine needs none.
func choose(tree pvefs.Tree, server *url.URL) (*url.URL, error) {
	set, err := setting(tree)
	if err != nil {
		return nil, err
	}
	c := httpproxy.FromEnvironment()
	if set != "" {
		c.HTTPProxy, c.HTTPSProxy = set, set
	}
	return c.ProxyFunc()(server)
}

// Environment tells a program that fetches things, such as apt-get, of the proxy.
func Environment(tree pvefs.Tree) ([]string, error) {
	set, err := setting(tree)
	if err != nil || set == "" {
		return nil, err
	}
	return []string{"http_proxy=" + set, "https_proxy=" + set}, nil
}

// setting is what datacenter.cfg says.
func setting(tree pvefs.Tree) (string, error) {
	text, err := tree.ReadFile(datacenter.File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	set := datacenter.Parse(string(text)).Get("http_proxy")
	if set == "" {
		return "", nil
	}
	if at, err := url.Parse(set); err != nil || at.Scheme != "http" || at.Hostname() == "" {
		return "", errors.New("datacenter.cfg: http_proxy: expected http://host:port") // it may have a password
	}
	return set, nil
}
