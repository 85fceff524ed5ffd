// Package serve serves this node's datastores with the Proxmox Backup Server protocol, to other
// nodes, other clusters and the official client. It authenticates them, checks permissions and
// ownership, and enforces the protocol's limits.
package serve

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"etcpve/agents/kit/front"
	"etcpve/agents/kit/method"
	"etcpve/agents/storage/datastore"
)

// Limits of what callers may use of the node.
const (
	maxConns    = 256
	maxSessions = 32 // of backups that are made or read at the same time
	maxHeader   = 64 << 10
	maxForm     = 1 << 20
	headerWait  = 10 * time.Second
	formWait    = time.Minute
	idleWait    = 2 * time.Minute
)

// Options say what is served, and to whom. All are required.
type Options struct {
	// Names are the datastores that this node serves now. While there are none, nobody
	// listens.
	Names func() ([]string, error)

	// Open returns one of them for a user or token, whose new backups will be.
	Open func(name, user string) (datastore.Store, error)

	// Who knows who makes a request; Enter, who may have a ticket. Rights are those of all.
	Who    func(r *http.Request) (method.Caller, error)
	Enter  func(ctx context.Context, from, user, password string) (any, error)
	Rights func() (method.Rights, error)

	// CheckOwner returns why a user or token cannot be given a group: it is unknown or disabled.
	CheckOwner func(id string) error

	Certificate front.Certificate
	Log         *slog.Logger
	Socket      string // on which the front relays connections
}

// Port is the port of the datastores, for a server with this socket.
func Port(socket string) front.Port {
	return front.Port{Address: ":8007", Socket: socket, Protocols: []string{"http/1.1"}, MaxConns: maxConns}
}

// An Agent is the server of one node.
type Agent struct {
	Options
	sessions chan struct{} // has one for each
}

// New prepares an agent.
func New(o Options) *Agent {
	return &Agent{Options: o, sessions: make(chan struct{}, maxSessions)}
}

// look is how often it is seen whether there is something to serve.
const look = 5 * time.Second

// Run serves until ctx ends, whenever there is something to serve.
func (a *Agent) Run(ctx context.Context) error {
	tick := time.NewTicker(look)
	defer tick.Stop()
	end, said := func() {}, ""
	defer func() { end() }()
	for serving := false; ; {
		names, err := a.Names()
		switch {
		case err != nil:
		case len(names) == 0 && serving:
			end()
			serving = false
			a.Log.Info("no datastore is served any more")
		case len(names) > 0 && !serving:
			if end, err = a.listen(ctx); err == nil {
				serving = true
			} else {
				end = func() {}
			}
		}
		if err != nil && err.Error() != said && ctx.Err() == nil {
			said = err.Error()
			a.Log.Warn("datastores not served", "err", err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// listen serves until end is called, which returns when nothing is left of it.
func (a *Agent) listen(ctx context.Context) (end func(), err error) {
	l, err := front.Listen(a.Socket, a.Certificate)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer l.Close()
		if err := a.Serve(ctx, l); err != nil {
			a.Log.Error("datastores", "err", err)
		}
	}()
	return func() { cancel(); <-done }, nil
}

// Serve answers on a listener of the front until ctx ends, which ends all sessions too: backups that are
// not finished are removed.
func (a *Agent) Serve(ctx context.Context, l net.Listener) error {
	s := &http.Server{
		Handler:           ignoreEmptyPathParts(a.handler(ctx)),
		ReadHeaderTimeout: headerWait, ReadTimeout: formWait, IdleTimeout: idleWait, MaxHeaderBytes: maxHeader,
		ErrorLog:    slog.NewLogLogger(a.Log.Handler(), slog.LevelDebug), // callers that give up are no news
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnState:   Port(a.Socket).LimitIdle(a.Log),
		Protocols:   new(http.Protocols),
	}
	s.Protocols.SetHTTP1(true) // a session begins as a request of HTTP/1.1
	defer a.settle()
	defer context.AfterFunc(ctx, func() { s.Close() })()
	a.Log.Info("datastores served")
	if err := s.Serve(hostListener{l}); err != nil && !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// settle returns when no session is left.
func (a *Agent) settle() {
	for range maxSessions {
		a.sessions <- struct{}{}
	}
	for range maxSessions {
		<-a.sessions
	}
}
