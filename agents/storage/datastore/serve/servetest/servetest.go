// Package servetest serves a datastore over TLS to the clients of a test.
package servetest

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/front/fronttest"
	"etcpve/agents/kit/method"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/local"
	"etcpve/agents/storage/datastore/remote"
	"etcpve/agents/storage/datastore/serve"
)

// rights are who may do what, by "user path privilege".
type rights []string

func (r rights) Check(c method.Caller, path string, privileges ...string) error {
	return r.CheckAny(c, path, privileges...)
}

func (r rights) CheckAny(c method.Caller, path string, privileges ...string) error {
	for _, p := range privileges {
		if slices.Contains(r, c.User+" "+path+" "+p) {
			return nil
		}
	}
	return errors.New("denied")
}

// callers are let in by what they say of themselves.
func callers(r *http.Request) (method.Caller, error) {
	said, ok := strings.CutPrefix(r.Header.Get("Authorization"), "PBSAPIToken=")
	id, secret, _ := strings.Cut(said, ":")
	user, token, _ := strings.Cut(id, "!")
	if cookie, err := r.Cookie("PBSAuthCookie"); err == nil {
		user, _ = url.QueryUnescape(cookie.Value)
		ok, secret = true, "right"
	}
	if !ok || secret != "right" {
		return method.Caller{}, errors.New("who is that?")
	}
	return method.Caller{User: user, Token: token}, nil
}

// A Server serves a datastore in a directory as "backups". It lets in who has the password
// "right": root@pam may do everything, joe@pve and ann@pve have backups of their own.
type Server struct {
	Dir string
	At  remote.Options // by which root's token "node" uses it
	End func()         // of the server, which comes with that of the test at the latest
}

// New makes a server.
func New(t testing.TB) *Server {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "datastore-") // a real disk would be synced
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := local.Create(dir); err != nil {
		t.Fatal(err)
	}
	with := httptest.NewTLSServer(nil)
	certificate := with.TLS.Certificates[0]
	with.Close()
	a := serve.New(serve.Options{
		Names: func() ([]string, error) { return []string{"backups"}, nil },
		Open:  func(_, user string) (datastore.Store, error) { return local.Open(dir, user) },
		Who:   callers,
		Enter: func(_ context.Context, _, user, password string) (any, error) {
			if password != "right" {
				return nil, errors.New("authentication failure")
			}
			return map[string]string{"username": user, "ticket": user}, nil
		},
		Rights: func() (method.Rights, error) {
			return rights{"root@pam /storage/backups Datastore.Allocate", "joe@pve /storage/backups Datastore.AllocateSpace", "ann@pve /storage/backups Datastore.AllocateSpace"}, nil
		},
		CheckOwner: func(id string) error {
			if user, _, _ := strings.Cut(id, "!"); !slices.Contains([]string{"root@pam", "joe@pve", "ann@pve"}, user) {
				return errors.New("no such user")
			}
			return nil
		},
		Certificate: func() (*tls.Certificate, error) { return &certificate, nil },
		Log:         slog.New(slog.DiscardHandler),
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	host, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- fronttest.Serve(ctx, l, serve.Port(""), a.Certificate, a.Serve) }()
	end := func() { cancel(); <-done; done <- nil }
	t.Cleanup(end)
	return &Server{dir, remote.Options{Host: host, Port: port, Fingerprint: endpoint.Fingerprint(certificate.Certificate[0]), User: "root@pam!node", Password: "right", Datastore: "backups"}, end}
}
