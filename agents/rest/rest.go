// Package rest serves the Proxmox VE API over TLS.
//
// It authenticates callers, decodes requests and encodes responses. The methods are in the tables of
// the domains; they read the tree or start a task. The server itself is stateless.
package rest

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"

	"etcpve/agents/access"
	"etcpve/agents/kit/audit"
	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
)

// Limits of what a caller may send, and how slowly.
const (
	maxHeader  = 64 << 10
	maxBody    = 1 << 20  // as much as a configuration file has
	maxUnknown = 16 << 10 // of somebody who has not said who they are
	headerWait = 10 * time.Second
	bodyWait   = 30 * time.Second
	idleWait   = 2 * time.Minute
)

// What strangers may use of the node at the same time. Other agents live in this
// process, and need memory and descriptors too.
const maxConns = 1024

// Options say what an agent serves. Those behind Log have defaults.
type Options struct {
	Tree    string                // the cluster file system
	Node    string                // the local node
	Who     *access.Authenticator // knows callers
	Methods []method.Method
	Log     *slog.Logger

	// Gauges adds values to /metrics; labels alternate between name and value. It may be nil.
	Gauges func(ctx context.Context, add func(name, help string, value int64, labels ...string))

	Address  string        // Port, on all addresses
	Conns    int           // how many callers are served at the same time
	BodyWait time.Duration // how long the body of a request may take
}

// An Agent is the server of one node.
type Agent struct {
	Options
	failures audit.Failures // of tokens
}

// New prepares an agent.
func New(o Options) *Agent {
	o.Address = cmp.Or(o.Address, ":"+endpoint.Port)
	o.Conns, o.BodyWait = cmp.Or(o.Conns, maxConns), cmp.Or(o.BodyWait, bodyWait)
	return &Agent{Options: o}
}

// retryWait is how long the agent waits for a port that somebody else has.
const retryWait = 10 * time.Second

// Run serves until ctx ends. A port that is taken is waited for: other agents
// would end with this one.
func (a *Agent) Run(ctx context.Context) error {
	for said := false; ; {
		l, err := (&net.ListenConfig{Control: endpoint.Mortal}).Listen(ctx, "tcp", a.Address)
		if err == nil {
			return a.Serve(ctx, l)
		}
		if !said && ctx.Err() == nil {
			said = true
			a.Log.Warn("the API is not listening yet", "err", err)
		}
		select {
		case <-time.After(retryWait):
		case <-ctx.Done():
			return nil
		}
	}
}

// Serve answers on a listener until ctx ends, which ends all connections too.
func (a *Agent) Serve(ctx context.Context, l net.Listener) error {
	s := &http.Server{
		Handler:           a.Handler(),
		ReadHeaderTimeout: headerWait, IdleTimeout: idleWait, MaxHeaderBytes: maxHeader,
		ErrorLog:    slog.NewLogLogger(a.Log.Handler(), slog.LevelDebug), // callers that give up are no news
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: keep,
		Protocols:   new(http.Protocols),
	}
	// A connection that goes on in another protocol begins as a request of HTTP/1.1.
	s.Protocols.SetHTTP1(true)
	defer context.AfterFunc(ctx, func() { s.Close() })()
	a.Log.Info("API served", "address", l.Addr().String())
	secured := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: a.certificate, NextProtos: []string{"http/1.1", "http/1.0"}}
	if err := s.Serve(front{netutil.LimitListener(l, a.Conns), secured}); err != nil && !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (a *Agent) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return endpoint.Certificate(a.Tree, a.Node, a.Log)
}
