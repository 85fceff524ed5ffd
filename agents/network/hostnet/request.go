package hostnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"etcpve/agents/network/links/spec"
	"etcpve/agents/network/reach"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Current returns the text that the API shows and edits: the tree's, unless that was rolled back or
// the local file was edited since.
func (n Node) Current() (string, error) {
	w, _ := n.wanted(view.Of(n.Tree)) // a file with errors can be corrected through the API
	s, e1 := n.load()
	local, e2 := n.readLocal()
	switch state := statusOf(w, s, local).State; {
	case !w.isManaged() || state == Drift:
		return local.Text, errors.Join(e1, e2)
	case state != RolledBack:
		return string(w.Content), e1
	case s.Good != nil && !s.hasDrift(local):
		return s.Good.Text, e2
	}
	return local.Text, e2
}

// Save checks a text from the machine or the API and saves it in the tree, completed by
// WithMissingStanzas. Origin names it in errors.
func (n Node) Save(ctx context.Context, origin, text string) (saved string, err error) {
	all, err := ListLinks()
	if err != nil {
		return "", err
	}
	text = WithMissingStanzas(text, n.sourcesOf(text), all)
	if err := Check(origin, text); err != nil || n.isSaved(text) {
		return text, err
	}
	if err := n.checkAddresses(ctx, text); err != nil {
		return text, err
	}
	return text, pvefs.Explain(n.Tree.Save(n.Path(), []byte(text)))
}

// checkAddresses refuses a text that the agent would refuse because it gives the node another member's
// address, or leaves it none.
func (n Node) checkAddresses(ctx context.Context, text string) error {
	s, e1 := n.load()
	former, e2 := n.formerBoot(&s)
	next, e3 := n.targetOf(s.withPins(Version{Text: text, Sources: n.sourcesOf(text)}))
	policy, e4 := n.readAddressPolicy(ctx, s.Good)
	if err := errors.Join(e1, e2, e3, e4); err != nil {
		return err
	}
	if reason := cmp.Or(policy.refusal(next), whyNoAddress(former, next.atBoot())); reason != "" {
		return errors.New("the network change is refused: " + reason)
	}
	return nil
}

// Adopt saves the local file in the tree. If only a sourced file was edited, it begins the test of that.
func (n Node) Adopt(ctx context.Context) error {
	local, err := n.readLocal()
	if err != nil {
		return err
	} else if interfaces.IsEmpty(local.Text) {
		return fmt.Errorf("%s is missing or has no interface; write %s instead", n.LocalFile(), n.Path())
	}
	if s, err := n.load(); err != nil {
		return err
	} else if s.Good == nil || !s.wrote(local) || !n.isSaved(s.Good.Text) {
		_, err = n.Save(ctx, n.LocalFile(), local.Text)
		return err
	}
	w, err := n.wanted(view.Of(n.Tree))
	if err != nil {
		return err
	}
	return n.withState(ctx, func(s *state) error {
		if s.Trial != nil || !s.hasDrift(local) {
			return nil
		}
		return n.begin(ctx, s, w.version(*s), w)
	})
}

// Retry has the agent try the version again that was rolled back.
func (n Node) Retry(ctx context.Context) error {
	return n.withState(ctx, func(s *state) error {
		if s.Rejected == nil {
			return errors.New("no network change was rolled back")
		}
		s.Rejected = nil
		return n.save(s)
	})
}

// DiscardRolledBack replaces a file of the tree that was rolled back with the version that is in effect. If
// the tree has never had one, the file is removed.
func (n Node) DiscardRolledBack(ctx context.Context) error {
	w, _ := n.wanted(view.Of(n.Tree)) // a file with errors has not been tried
	return n.withState(ctx, func(s *state) error {
		switch {
		case s.Trial != nil || !w.isManaged() || !s.rejects(w.version(*s)):
			return nil
		case s.Good == nil:
			return pvefs.Explain(n.Tree.Remove(n.Path()))
		}
		return pvefs.Explain(n.Tree.SaveOver(n.Path(), w.Content, []byte(s.Good.Text)))
	})
}

// ErrIncomplete is in the error of an apply that is confirmed, although a part of it has failed.
var ErrIncomplete = errors.New("a part of the configuration could not be applied")

// ApplyNow applies the text that the caller has saved in the tree, unless it was rolled back: a
// client that has lost its connection repeats its request. It returns when the change is confirmed or rolled back, and needs no running agent.
func (n Node) ApplyNow(ctx context.Context, text string, logf func(format string, a ...any)) error {
	w, err := n.wanted(view.Of(n.Tree))
	if err != nil {
		return err
	}
	var v Version
	for isBegun := false; !isBegun; {
		err := n.withState(ctx, func(s *state) error {
			if !n.isSaved(text) || string(w.Content) != text {
				return fmt.Errorf("%s: %w", n.Path(), pvefs.ErrChanged)
			}
			v = w.version(*s)
			if isBegun = s.Trial == nil || s.isTrying(v); s.Trial != nil {
				return nil
			}
			if s.rejects(v) && changedSource(s.Rejected.Sources, n.sourcesOf(text)) == "" {
				return fmt.Errorf("this network change was rolled back before: %s; correct it, or run 'pvenode network retry'", s.Rejected.Reason)
			}
			return n.begin(ctx, s, v, w)
		})
		if err != nil {
			return err
		}
		if err := n.followTrial(ctx, isBegun, logf); err != nil {
			return err
		}
	}
	s, err := n.load()
	switch {
	case err != nil:
		return err
	case s.rejects(v):
		return fmt.Errorf("the network change was rolled back: %s", s.Rejected.Reason)
	case !v.is(s.Good):
		return fmt.Errorf("%s: %w", n.Path(), pvefs.ErrChanged)
	case len(s.Problems) > 0:
		return fmt.Errorf("%w: %w", ErrIncomplete, joined(s.Problems))
	}
	return nil
}

// followTrial decides the open trial, and logs what it waits for.
func (n Node) followTrial(ctx context.Context, isOwn bool, logf func(format string, a ...any)) error {
	if s, err := n.load(); err != nil || s.Trial == nil {
		return err
	} else if isOwn {
		logf("testing the change; it is rolled back in %d s unless it is confirmed", int(s.Trial.Remaining().Round(time.Second).Seconds()))
	} else {
		logf("waiting for an earlier change to be confirmed or rolled back")
	}
	last := ""
	return n.decide(ctx, func(reason string) {
		if reason != last {
			logf("%s", cmp.Or(reason, "all checks pass again"))
		}
		last = reason
	})
}

// AllowCommandsAgain has the next apply run the commands of a local file that was edited since the
// boot, as ifreload would. It matters only before the first apply, when nothing tells which have run.
// A rule of iptables that the kernel has is not added again.
func (n Node) AllowCommandsAgain(ctx context.Context) error {
	info, err := os.Stat(n.LocalFile())
	if err != nil || time.Since(info.ModTime()) > reach.SinceBoot() {
		return nil
	}
	return n.withState(ctx, func(s *state) error {
		local, err := n.readLocal()
		if err != nil || s.Good != nil {
			return err
		}
		t, err := n.targetOf(local)
		if err != nil {
			return err
		}
		for _, l := range t.config.Links {
			l.Commands = slices.DeleteFunc(l.Commands, func(c spec.Command) bool { return !t.engine.HasRule(ctx, l.Name, c) })
		}
		return t.engine.Adopt(ctx, t.config)
	})
}
