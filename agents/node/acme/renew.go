package acme

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/task"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/view"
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
	loop   func() *reconcile.Loop
	now    func() time.Time
	tried  time.Time
	failed error // why the last renewal did
}

// NewAgent prepares an agent.
func NewAgent(o Options, log *slog.Logger) *Agent {
	a := &Agent{domain: domain{o}, now: time.Now}
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		return reconcile.NewLoop(a, reconcile.Options{Name: "certificate", Tree: a.Tree, Node: a.Node, Settle: time.Second, Log: log, Keys: reconcile.OneKey("config")})
	})
	return a
}

// Wanted is what the settings and the certificate of the node say.
type Wanted struct {
	Content []byte
	Names   int
	Due     time.Time // when the certificate is to be renewed; zero if there is none
}

// Seen is the time, and how the last renewal went.
type Seen struct {
	Now, Tried time.Time
	Failed     error
}

// A Renewal is the one thing that the agent does.
type Renewal struct{}

func (Renewal) String() string { return "renew the certificate" }

// Describe returns the renewal as data.
func (Renewal) Describe() reconcile.Step {
	return reconcile.Step{Object: "certificate", Verb: "renew", Reason: "it expires soon"}
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error { return a.Loop().Run(ctx) }

// Desired reads the settings and the certificate.
func (a *Agent) Desired(v *view.View, _ string) (Wanted, error) {
	text, err := v.Read(filepath.Join("nodes", a.Node, "config"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Wanted{}, err
	}
	wish, err := a.parseWish(text)
	w := Wanted{Content: text, Names: len(wish.names)}
	certificate, e := a.certificateIn(v)
	if certificate != nil {
		w.Due = due(certificate)
	}
	return w, errors.Join(err, e)
}

// Observe returns the time and the last attempt.
func (a *Agent) Observe(context.Context, string, Wanted) (Seen, error) {
	return Seen{a.now(), a.tried, a.failed}, nil
}

// Plan renews a certificate that is due. The first one has to be ordered: a node may have
// names and still none, after it was revoked.
func (a *Agent) Plan(w Wanted, s Seen) []Renewal {
	if w.Names == 0 || w.Due.IsZero() || s.Now.Before(nextRenewal(w, s)) {
		return nil
	}
	return []Renewal{{}}
}

// nextRenewal is when the agent renews.
func nextRenewal(w Wanted, s Seen) time.Time {
	if retry := s.Tried.Add(again); retry.After(w.Due) && !s.Tried.IsZero() {
		return retry
	}
	return w.Due
}

// Apply has the certificate renewed by a task.
func (a *Agent) Apply(ctx context.Context, _ string, _ Renewal) error {
	a.tried = a.now()
	a.failed = task.Ask(ctx, a.Tree, a.Node, task.Request{Type: renewTask})
	if a.failed != nil && ctx.Err() == nil {
		text := fmt.Sprintf("The certificate of node %s could not be renewed: %s\nThe renewal is retried every %d hours.", a.Node, cli.InWords(a.failed), again/time.Hour)
		return errors.Join(a.failed, a.Tell(ctx, notification.Event{Severity: "error", Time: a.tried, Title: "Certificate renewal failed (" + a.Node + ")", Text: text,
			Fields: map[string]string{"type": "acme", "hostname": a.Node}}))
	}
	return a.failed
}

// Report says when the certificate is renewed.
func (a *Agent) Report(_ string, w Wanted, s Seen, err error) reconcile.Report {
	r := reconcile.Report{Path: filepath.Join("nodes", a.Node, "config"), Content: w.Content}
	if w.Names == 0 || w.Due.IsZero() || len(w.Content) == 0 {
		if err == nil {
			r.Content = nil // nothing to say
		}
		return r
	}
	next := nextRenewal(w, s)
	r.Lines = []reconcile.Line{{Key: "certificate", Value: fmt.Sprintf("will be renewed on %s", next.Format(time.RFC3339))}}
	if s.Failed != nil {
		r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: fmt.Sprintf("the certificate was not renewed: %s", cli.InWords(s.Failed))})
	}
	r.Again = max(next.Sub(s.Now), time.Second)
	return r
}
