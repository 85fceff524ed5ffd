// Package notify sends notifications by mail, Gotify and webhook to the targets that
// notifications.cfg selects. A message that could not be sent waits in the node's outbox.
package notify

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"etcpve/agents/kit/collection"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// The files, relative to the cluster file system. What root alone may read is in the second.
const (
	file    = "notifications.cfg"
	secrets = "priv/notifications.cfg"
)

// A Service sends what has happened where it is wanted.
type Service struct {
	Tree pvefs.Tree
	Node string
	Run  Runner

	// Outbox is the directory of the messages that a Courier has yet to deliver. With "", nothing is retried.
	Outbox string
}

// A Runner runs programs, as host.System does.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// A target is where something can be sent.
type target struct {
	kind, id string
	values   map[string][]string
	secrets  map[string][]string
}

func (t target) get(key string) string {
	for _, values := range []map[string][]string{t.values, t.secrets} {
		if list := values[key]; len(list) > 0 {
			return list[0]
		}
	}
	return ""
}

func (t target) off() bool { return t.get("disable") == "1" }

func read(tree pvefs.Tree, name string, of *section.Definition) ([]section.Parsed, error) {
	text, err := tree.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return section.Parse(of, name, string(text), true).Sections, nil
}

// builtin are the target and the matcher that are there without a file.
func builtin() []section.Parsed {
	return []section.Parsed{
		{Type: "sendmail", ID: "mail-to-root", Values: map[string][]string{"mailto-user": {"root@pam"}, "comment": {"Send mails to root@pam's email address"}, "origin": {"builtin"}}},
		{Type: "matcher", ID: "default-matcher", Values: map[string][]string{"target": {"mail-to-root"}, "mode": {"all"}, "comment": {"Route all notifications to mail-to-root"}, "origin": {"builtin"}}},
	}
}

func isBuiltin(id string) bool {
	return slices.ContainsFunc(builtin(), func(p section.Parsed) bool { return p.ID == id })
}

// config returns the targets and the matchers.
func (s Service) config() (targets []target, matchers []section.Parsed, err error) {
	all, err := read(s.Tree, file, definitions.Notifications)
	if err != nil {
		return nil, nil, err
	}
	hidden, err := read(s.Tree, secrets, definitions.NotificationSecrets)
	if err != nil {
		return nil, nil, err
	}
	for _, p := range collection.WithBuiltin(all, builtin()) {
		if p.Type == "matcher" {
			matchers = append(matchers, p)
			continue
		}
		t := target{kind: p.Type, id: p.ID, values: p.Values}
		for _, h := range hidden {
			if h.ID == p.ID && h.Type == p.Type {
				t.secrets = h.Values
			}
		}
		targets = append(targets, t)
	}
	return targets, matchers, nil
}

// Tell sends an event to the targets that the matchers select. A target that fails does not keep it
// from the others, and gets it later through the outbox.
func (s Service) Tell(ctx context.Context, e notification.Event) error {
	targets, err := s.targetsFor(e)
	for _, t := range targets {
		if failure := s.send(ctx, t, e); isPartialDelivery(failure) {
			err = errors.Join(err, failure)
		} else if failure != nil {
			err = errors.Join(err, failure, s.enqueue(t.id, e))
		}
	}
	return err
}

// targetsFor returns the enabled targets of an event. An invalid matcher gives an error beside the targets of the others.
func (s Service) targetsFor(e notification.Event) ([]target, error) {
	targets, matchers, err := s.config()
	wanted := map[string]bool{}
	for _, m := range matchers {
		ok, e2 := matches(m, e)
		err = errors.Join(err, e2)
		for _, id := range m.Values["target"] {
			wanted[id] = wanted[id] || ok
		}
	}
	return slices.DeleteFunc(targets, func(t target) bool { return !wanted[t.id] || t.off() || s.returnsToMailbox(t, e) }), err
}

// Mail sends an event to addresses and users that somebody has named, whoever else wants
// to know of it. The machine's own mail system takes it.
func (s Service) Mail(ctx context.Context, to []string, e notification.Event) error {
	t := target{kind: "sendmail", id: "mailto", values: map[string][]string{}}
	for _, one := range to {
		key := "mailto"
		if known, err := s.isUser(one); err != nil {
			return err
		} else if known {
			key = "mailto-user"
		}
		t.values[key] = append(t.values[key], one)
	}
	return s.send(ctx, t, e)
}

// isUser reports whether a name is a user's, and no address.
func (s Service) isUser(name string) (bool, error) {
	known, err := view.Of(s.Tree).Users()
	return err == nil && known.Users[name] != nil, err
}

// Test sends something to one target.
func (s Service) Test(ctx context.Context, id string) error {
	targets, _, err := s.config()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(targets, func(t target) bool { return t.id == id })
	if i < 0 {
		return fmt.Errorf("endpoint '%s' does not exist", id)
	}
	return s.send(ctx, targets[i], notification.Event{Severity: "info", Time: time.Now(), Title: "Test notification", Fields: map[string]string{"type": "test", "hostname": s.Node},
		Data: map[string]any{"target": id}, Text: "This is a test of the notification target '" + id + "'.\n\nIf you received it, the target works."})
}

// patience is how long a target may take.
const patience = 30 * time.Second

func (s Service) send(ctx context.Context, t target, e notification.Event) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	how := map[string]func(context.Context, target, notification.Event) error{"sendmail": s.mail, "smtp": s.smtp, "gotify": s.gotify, "webhook": s.webhook}[t.kind]
	if how == nil {
		return fmt.Errorf("notification target '%s': type '%s' is not supported", t.id, t.kind)
	}
	if err := how(ctx, t, s.worded(e)); err != nil {
		return fmt.Errorf("could not notify via target `%s`: %w", t.id, err)
	}
	return nil
}

func readNodes(tree pvefs.Tree) (names []string, err error) {
	entries, err := tree.ReadDir("nodes")
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
