package acme

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/cli"
)

// longest is how long before its end a certificate is renewed; one with a short life, when a
// third of that is left.
const longest = 30 * 24 * time.Hour

// due is when a certificate is renewed.
func due(c *x509.Certificate) time.Time {
	return c.NotAfter.Add(-min(longest, c.NotAfter.Sub(c.NotBefore)/3))
}

// again is how long after a renewal the next one is tried, if the first has failed:
// authorities count failures, and then refuse for a while.
const again = 6 * time.Hour

// An Agent renews the certificate of its node.
type Agent struct {
	domain
	log    *slog.Logger
	now    func() time.Time
	tried  time.Time
	failed error // why the last renewal did
}

// NewAgent prepares an agent.
func NewAgent(o Options, log *slog.Logger) *Agent {
	return &Agent{domain: domain{o}, log: log, now: time.Now}
}

// Wanted is what the settings of the node say.
type Wanted struct {
	Content []byte
	Names   int
}

// Seen is when the certificate is due; zero if there is none.
type Seen struct{ Due time.Time }

// A Renewal is the one thing that the agent does.
type Renewal struct{}

func (Renewal) String() string { return "renew the certificate" }

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop {
	const key = "config"
	return reconcile.New(a, reconcile.Options{
		Name: "certificate", Tree: a.Tree, Node: a.Node, Settle: time.Second, Log: a.log,
		Keys: func(context.Context) ([]string, error) { return []string{key}, nil },
		Watches: []reconcile.Watch{{Dir: filepath.Join("nodes", a.Node), Key: func(name string) (string, bool) {
			return key, name == "config" || name == endpoint.Certificates[0]+".pem"
		}}},
	})
}

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error { return a.Loop().Run(ctx) }

// Desired reads the settings.
func (a *Agent) Desired(context.Context, string) (Wanted, error) {
	text, err := os.ReadFile(a.settingsPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Wanted{}, err
	}
	w, err := a.wish()
	return Wanted{text, len(w.names)}, err
}

// Observe looks at the certificate.
func (a *Agent) Observe(context.Context, string) (Seen, error) {
	is, err := a.current()
	if is == nil {
		return Seen{}, err
	}
	return Seen{due(is)}, nil
}

// Plan renews a certificate that is due. The first one has to be ordered: a node may have
// names and still none, after it was revoked.
func (a *Agent) Plan(w Wanted, s Seen) []Renewal {
	if w.Names == 0 || s.Due.IsZero() || a.now().Before(a.next(s)) {
		return nil
	}
	return []Renewal{{}}
}

// next is when the agent renews.
func (a *Agent) next(s Seen) time.Time {
	if retry := a.tried.Add(again); retry.After(s.Due) && !a.tried.IsZero() {
		return retry
	}
	return s.Due
}

// Apply has the certificate renewed by a task.
func (a *Agent) Apply(ctx context.Context, _ string, _ Renewal) error {
	a.tried = a.now()
	a.failed = task.Ask(ctx, a.Tree, a.Node, task.Request{Type: renewTask})
	if a.failed != nil && ctx.Err() == nil {
		text := fmt.Sprintf("The certificate of node %s was not renewed: %s\nThis is tried again every %d hours.", a.Node, cli.InWords(a.failed), again/time.Hour)
		return errors.Join(a.failed, a.Tell(ctx, notification.Event{Severity: "error", Time: a.tried, Title: "Certificate renewal failed (" + a.Node + ")", Text: text,
			Fields: map[string]string{"type": "acme", "hostname": a.Node}}))
	}
	return a.failed
}

// Report says when the certificate is renewed.
func (a *Agent) Report(_ string, w Wanted, s Seen, err error) reconcile.Report {
	r := reconcile.Report{Path: filepath.Join("nodes", a.Node, "config"), Content: w.Content}
	if w.Names == 0 || s.Due.IsZero() || len(w.Content) == 0 {
		if err == nil {
			r.Content = nil // nothing to say
		}
		return r
	}
	next := a.next(s)
	r.Lines = []reconcile.Line{{Key: "certificate", Value: fmt.Sprintf("is renewed on %s", next.Format(time.RFC3339))}}
	if a.failed != nil {
		r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: fmt.Sprintf("the certificate was not renewed: %s", cli.InWords(a.failed))})
	}
	r.Again = max(next.Sub(a.now()), time.Second)
	return r
}

var _ reconcile.Agent[Wanted, Seen, Renewal] = (*Agent)(nil)
