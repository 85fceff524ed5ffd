package hostnet

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"etcpve/agents/network/links"
	"etcpve/cfs/format/interfaces"
)

// Boot brings the network up from the node's own disk, with a hand edit of the local file if there
// is a valid one. It leaves a node alone whose network was never in the tree.
func (n Node) Boot(ctx context.Context) error {
	if s, err := n.load(); err != nil {
		return errors.Join(err, n.bootWith(ctx, &s))
	} else if s.Good == nil && s.Trial == nil {
		return nil
	}
	return n.withState(ctx, func(s *state) error {
		if s.Trial != nil && !s.Trial.HasRebooted() {
			return errors.New("a network change is being tested; confirm it or roll it back first")
		}
		err := n.advance(ctx, s)
		if s.Good == nil {
			return err
		}
		return errors.Join(err, n.bootWith(ctx, s), n.save(s))
	})
}

// bootWith applies the good version or the local file. Without a state, that file is all there is.
func (n Node) bootWith(ctx context.Context, s *state) error {
	if enabled, _ := filepath.Glob(n.machine("etc/systemd/system/*.wants/networking.service")); len(enabled) > 0 && n.ifupdown() == ifupdown2 {
		n.Log.Info("ifupdown2 brings the network up; the agent adds what it leaves out")
		return nil
	}
	local, err := n.readLocal()
	if err != nil {
		n.Log.Warn("cannot read the local file", "err", err)
	}
	edited := s.withPins(local)
	if s.Good != nil && s.Good.Sources == nil {
		edited.Sources = nil
	}
	good := cmp.Or(s.Good, &edited)
	policy, err := n.newAddressPolicy(ctx, n.loadAddresses(), good)
	if err != nil {
		return err
	}
	if !s.hasDrift(local) {
		return n.bootConfirmed(ctx, s, *good, policy)
	}
	t, err := n.targetOf(edited)
	if err != nil {
		return err
	}
	refusal := policy.refusal(t)
	if refusal == "" && n.prefersGood(s, edited) {
		return n.bootConfirmed(ctx, s, *good, policy)
	}
	marked := n.markConfigured(edited, &interfaces.File{}) // so that ifupdown does not apply a refused edit either
	if refusal == "" {
		t.engine.Probed = policy.probed(t)
		s.Problems, err = t.set(ctx, n.Log, t.engine.Set)
		inUse, isInUse := errors.AsType[*links.AddressInUseError](err)
		if !isInUse {
			n.logWarnings(t.warnings, s.Problems)
			return errors.Join(marked, err)
		}
		refusal = inUse.Error()
	}
	refusal = "the node has booted without the edit of " + s.editedFile(local) + ": " + refusal
	n.Log.Warn(refusal)
	err = n.bootConfirmed(ctx, s, *good, policy)
	s.Problems = append(s.Problems, refusal)
	return errors.Join(marked, err)
}

func (n Node) bootConfirmed(ctx context.Context, s *state, v Version, policy addressPolicy) error {
	t, err := n.targetOf(v)
	if err != nil {
		return err
	}
	s.Problems, err = n.setConfirmed(ctx, t, policy)
	n.logWarnings(t.warnings, s.Problems)
	return errors.Join(err, n.markConfigured(v, &interfaces.File{}))
}

func (n Node) logWarnings(lists ...[]string) {
	for _, text := range slices.Concat(lists...) {
		n.Log.Warn(text)
	}
}

// prefersGood reports whether the boot passes over an edit of the local file. It takes what 'pvenode
// network adopt' would, and also an edit with errors if only that has an address on an existing card.
func (n Node) prefersGood(s *state, edited Version) bool {
	all, _ := ListLinks() // targetOf reports a failure
	refusal := Check(n.LocalFile(), WithMissingStanzas(edited.Text, edited.Sources, all))
	if refusal == nil && !s.rejectsSources(n.sourcesOf(edited.Text)) {
		return false
	}
	hasAddress := func(v Version) bool {
		t, err := n.targetOf(v)
		return err == nil && t.atBoot().addressedLink() != ""
	}
	if !hasAddress(*s.Good) && hasAddress(edited) {
		n.Log.Warn("the cards of the last confirmed version do not exist, so the local file is used", "err", refusal)
		return false
	}
	n.Log.Warn("the local file has errors or was rolled back, so the last confirmed version is used", "err", refusal)
	return true
}
