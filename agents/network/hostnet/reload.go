package hostnet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/agents/network/reach"
	"etcpve/cfs/format/interfaces"
	"etcpve/cfs/format/view"
)

// rejoinTimeout is how long a node whose network was repaired gets to regain quorum.
const rejoinTimeout = 15 * time.Second

// CheckLocal returns the errors of the local file, and logs its warnings.
func (n Node) CheckLocal(logf func(format string, a ...any)) error {
	_, err := n.readValid(logf)
	return err
}

func (n Node) readValid(logf func(format string, a ...any)) (Version, error) {
	local, err := n.readCompleted()
	if err != nil {
		return local, err
	}
	if interfaces.IsEmpty(local.Text) {
		return local, fmt.Errorf("%s is missing or has no interface", n.LocalFile())
	}
	if err := Check(n.LocalFile(), local.Text); err != nil {
		return local, err
	}
	return local, n.checkOptions(local, logf)
}

// checkOptions refuses the options of an edit that would have no effect, unless the confirmed version
// has them too: a mistyped bridge-ports would take the ports out of their bridge. It logs the other warnings.
func (n Node) checkOptions(edited Version, logf func(format string, a ...any)) error {
	s, err := n.load()
	if err != nil {
		return err
	}
	edited.Sources = n.sourcesOf(edited.Text)
	t, err := n.targetOf(s.withPins(edited))
	if err != nil {
		return err
	}
	var confirmed target
	if s.Good != nil {
		if confirmed, err = n.targetOf(*s.Good); err != nil {
			return err
		}
	}
	var added []string
	for _, ignored := range t.described.Ignored {
		isForOthers := t.leftToIfupdown[ignored.Interface] || strings.HasPrefix(ignored.Key, "dns-") // Debian's installer writes those for resolvconf
		if !isForOthers && !slices.Contains(confirmed.warnings, ignored.Error()) {
			added = append(added, ignored.Error())
		}
	}
	for _, warning := range t.warnings {
		if !slices.Contains(added, warning) {
			logf("warning: %s", warning)
		}
	}
	if added == nil {
		return nil
	}
	return fmt.Errorf("%s: %w\nnothing was applied; correct that, or accept it with 'pvenode network adopt'", n.LocalFile(), joined(added))
}

// Reload does what "ifreload -a" asks for: it saves an edit of the local file in the tree, and returns
// when the network is confirmed or rolled back. Without quorum it applies the edit first, since that may
// be the repair. Changes that the API has staged stay pending.
func (n Node) Reload(ctx context.Context, logf func(format string, a ...any)) error {
	if err := n.AllowCommandsAgain(ctx); err != nil {
		return err
	}
	if !n.isTreeWritable() {
		if err := n.applyLocal(ctx, logf); err != nil {
			return err
		}
		if !n.awaitWritableTree(ctx) {
			logf("%s is in effect; to save it in %s, run this command again when the node has quorum", n.LocalFile(), n.Tree.Dir())
			return nil
		}
	}
	text, err := n.textToReload(logf)
	if err != nil {
		return err
	}
	saved, err := n.Save(ctx, n.LocalFile(), text)
	if err != nil {
		return err
	}
	return n.ApplyNow(ctx, saved, logf)
}

// textToReload returns the local file if it was edited or has never been replaced, and else the tree's file.
func (n Node) textToReload(logf func(format string, a ...any)) (string, error) {
	w, invalid := n.wanted(view.Of(n.Tree))
	s, e1 := n.load()
	local, e2 := n.readLocal()
	if err := errors.Join(e1, e2); err != nil {
		return "", err
	}
	isEdited, isRolledBack := s.hasDrift(local) && !s.wrote(local), s.rejects(w.version(s))
	switch {
	case !w.isManaged(), isEdited, isRolledBack && s.Good == nil:
		local, err := n.readValid(logf)
		return local.Text, err
	case isRolledBack && !s.hasDrift(local): // the caller may have lost its session, and not know of that
		return "", fmt.Errorf("the last network change was rolled back: %s; edit %s again, or keep it as it is with 'pvenode network adopt'", s.Rejected.Reason, n.LocalFile())
	}
	return string(w.Content), invalid
}

func (n Node) isTreeWritable() bool {
	m, err := view.Of(n.Tree).Members()
	return err == nil && (m.Quorate || !m.Cluster)
}

// awaitWritableTree waits only for a tree that is mounted.
func (n Node) awaitWritableTree(ctx context.Context) bool {
	if _, err := view.Of(n.Tree).Members(); err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinTimeout)
	defer cancel()
	for !n.isTreeWritable() {
		if wait.Sleep(ctx, 200*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

// applyLocal tries the local file without the tree.
func (n Node) applyLocal(ctx context.Context, logf func(format string, a ...any)) error {
	v, err := n.readValid(logf)
	if err != nil {
		return err
	}
	v.IsLocal = true
	tree := view.Of(n.Tree)
	w, _ := n.wanted(tree)                         // without a tree, the rules of a trial are the defaults
	w.Timeout, _ = reach.ReadTimeout(tree, n.Name) // likewise
	began := time.Now()
	err = n.withState(ctx, func(s *state) error {
		if s.Trial != nil {
			return errors.New("a network change is being tested; run 'pvenode network confirm' or 'pvenode network rollback' first")
		}
		return n.begin(ctx, s, s.withPins(v), w)
	})
	if err != nil {
		return err
	}
	if err := n.followTrial(ctx, true, logf); err != nil {
		return err
	}
	s, err := n.load()
	switch {
	case err != nil:
		return err
	case s.Rejected != nil && s.Rejected.Time.After(began):
		return fmt.Errorf("the network change was rolled back: %s", s.Rejected.Reason)
	case len(s.Problems) > 0:
		return fmt.Errorf("%w: %w", ErrIncomplete, joined(s.Problems))
	}
	return nil
}
