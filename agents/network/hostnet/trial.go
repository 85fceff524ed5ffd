package hostnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"etcpve/agents/kit/audit"
	"etcpve/agents/network/links"
	"etcpve/agents/network/reach"
	"etcpve/cfs/format/clusterlog"
)

// ErrNoTrial says that there is nothing to confirm or roll back.
var ErrNoTrial = errors.New("no network change is waiting for confirmation")

// begin applies a version and starts its timer. The timer is on the disk before the kernel changes.
// A version that changes nothing in the kernel is accepted at once, if it would also boot.
func (n Node) begin(ctx context.Context, s *state, v Version, w Wanted) error {
	v.Sources = n.sourcesOf(v.Text)
	t, e1 := n.targetOf(v)
	former, e2 := n.formerBoot(s)
	policy, e3 := n.readAddressPolicy(ctx, s.Good)
	if err := errors.Join(e1, e2, e3); err != nil {
		return err
	}
	if reason := cmp.Or(policy.refusal(t), whyNoAddress(former, t.atBoot())); reason != "" {
		return n.reject(s, v, reason)
	}
	if err := n.takeOverFromIfupdown(ctx, s, v); err != nil {
		return err
	}
	planned, e1 := t.engine.Plan(ctx, t.config)
	missing, e2 := t.engine.MissingRules(ctx)
	err := errors.Join(e1, e2)
	if err != nil {
		return err
	}
	if len(planned.Steps)+len(missing) == 0 {
		if reason, err := n.whyNoBoot(former, t.atBoot()); err != nil {
			return err
		} else if reason != "" {
			return n.reject(s, v, strings.Join(append([]string{reason}, problemsOf(planned)...), "; "))
		}
		if s.Problems, err = t.set(ctx, n.Log, t.engine.Set); err != nil { // records what the file now owns
			return err
		}
		return n.accept(s, v)
	}
	next := &trial{Version: v, IsManual: w.IsManual}
	if next.Trial, err = reach.NewTrial(ctx, n.ReachOptions(), w.Timeout); err != nil {
		return err
	}
	if next.Snapshot, err = t.engine.Snapshot(ctx, t.config); err != nil {
		return err
	}
	if len(next.Snapshot.NotUndone(t.config))+len(missing) > 0 {
		next.Filter = saveFilter(ctx)
	}
	s.Trial, s.Problems = next, nil
	if !v.IsLocal { // else the agent would try the tree's rejected version again
		s.Rejected = nil
	}
	if err := n.save(s); err != nil {
		return err
	}
	if err := n.Guard.Start(n.StateDir); err != nil {
		n.Log.Warn("the change is rolled back only while the agent runs", "err", err)
	}
	return n.applyTrial(ctx, s, t)
}

// reject refuses a version without touching the kernel.
func (n Node) reject(s *state, v Version, reason string) error {
	s.Rejected = &rejection{v, reason, time.Now()}
	n.Log.Warn("network change refused", "reason", reason)
	return n.save(s)
}

// applyTrial changes the kernel. A command that hangs is ended at the deadline.
func (n Node) applyTrial(ctx context.Context, s *state, t target) error {
	policy, err := n.readAddressPolicy(ctx, s.Good)
	if err != nil {
		return err
	}
	t.engine.Probed = policy.probed(t)
	limited, cancel := context.WithTimeout(ctx, s.Trial.Remaining())
	defer cancel()
	s.Problems, err = t.set(limited, n.Log, t.engine.SetAndRestoreRules)
	switch inUse, isInUse := errors.AsType[*links.AddressInUseError](err); {
	case ctx.Err() != nil:
		return ctx.Err() // the next agent finishes it
	case isInUse:
		return n.rollBack(ctx, s, inUse.Error())
	case cmp.Or(err, limited.Err()) != nil:
		return n.rollBack(ctx, s, fmt.Sprintf("the change could not be applied within %d s: %v", int(s.Trial.Timeout.Seconds()), cmp.Or(err, limited.Err())))
	}
	former, err := n.formerBoot(s)
	if err != nil {
		return err
	}
	if reason, err := n.whyNoBoot(former, t.atBoot()); err != nil {
		return err
	} else if reason != "" {
		return n.rollBack(ctx, s, strings.Join(append([]string{reason}, s.Problems...), "; "))
	}
	s.Trial.IsApplied = true
	return n.save(s)
}

// accept makes a version the one with which the node boots.
func (n Node) accept(s *state, v Version) error {
	if v.IsLocal {
		s.Trial = nil
		return n.save(s)
	}
	if err := n.install(s, v); err != nil {
		return err
	}
	s.Good, s.Trial, s.Rejected = &v, nil, nil
	return n.save(s)
}

// undoTimeout ends a down command that hangs during a rollback.
const undoTimeout = 2 * time.Minute

// rollBack restores the kernel's state from before the trial. A full disk does not prevent that.
// The reason then also says what is left of the change.
func (n Node) rollBack(ctx context.Context, s *state, reason string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	undone := s.Trial
	undone.Undoing = cmp.Or(undone.Undoing, reason)
	unsaved := n.save(s)
	t, err := n.targetOf(undone.Version)
	if err != nil {
		return errors.Join(unsaved, err)
	}
	result, err := t.engine.Restore(ctx, undone.Snapshot)
	if err != nil && !errors.Is(err, links.ErrOtherBoot) { // after a boot there is nothing to undo
		return errors.Join(unsaved, err)
	}
	isSameBoot := err == nil
	s.Trial, s.Problems, s.Rejected = nil, problemsOf(result), &rejection{undone.Version, undone.Undoing, time.Now()}
	if s.Good != nil && n.isLocalFile(undone.Text) { // a hand edit must not come back at boot
		if err := n.install(s, *s.Good); err != nil {
			n.Log.Warn("cannot restore the local file", "path", n.LocalFile(), "err", err)
		}
	}
	if isSameBoot {
		s.Rejected.Reason += n.leftovers(ctx, s, undone, t)
	}
	n.Log.Warn("network change rolled back", "reason", s.Rejected.Reason)
	return n.save(s)
}

// leftovers returns what a rollback has not achieved, to be appended to its reason.
func (n Node) leftovers(ctx context.Context, s *state, undone *trial, t target) (text string) {
	cutOff := reach.Recheck(ctx, n.ReachOptions(), undone.Baseline)
	if cutOff != nil && len(undone.Filter) > 0 {
		if err := undone.Filter.restore(ctx); err != nil {
			n.Log.Warn("cannot restore the packet filter", "err", err)
		}
		if cutOff = reach.Recheck(ctx, n.ReachOptions(), undone.Baseline); cutOff == nil {
			text += "; the node was still cut off, so the table filter of iptables was restored"
		}
	}
	if cutOff != nil {
		text += "; the rollback has not restored the network: " + cutOff.Error()
	}
	if commands := undone.Snapshot.NotUndone(t.config); len(commands) > 0 {
		text += "; these commands have no down command: '" + strings.Join(commands, "', '") + "'"
	}
	if s.Good != nil && s.Good.Sources != nil {
		if path := changedSource(s.Good.Sources, n.sourcesOf(s.Good.Text)); path != "" {
			text += "; " + path + " still has its edit"
		}
	}
	return text
}

// Confirm keeps the change that is being tested.
func (n Node) Confirm(ctx context.Context) error {
	return n.withState(ctx, func(s *state) error {
		switch {
		case s.Trial == nil && s.Rejected != nil:
			return fmt.Errorf("%w; the last one was rolled back: %s", ErrNoTrial, s.Rejected.Reason)
		case s.Trial == nil:
			return ErrNoTrial
		case !s.Trial.IsApplied || s.Trial.Undoing != "":
			return errors.New("the network change is not completely applied; check that pveagent runs")
		}
		return n.accept(s, s.Trial.Version)
	})
}

// RollBack undoes the change that is being tested, without waiting for its deadline.
func (n Node) RollBack(ctx context.Context, reason string) error {
	return n.withState(ctx, func(s *state) error {
		if s.Trial == nil {
			return ErrNoTrial
		}
		return n.rollBack(ctx, s, reason)
	})
}

// advance does what is due without a probe: it rolls back after the deadline or a reboot, and
// finishes an interrupted apply or rollback.
func (n Node) advance(ctx context.Context, s *state) error {
	switch t := s.Trial; {
	case t == nil:
	case t.HasRebooted():
		return n.rollBack(ctx, s, "the node rebooted before the change was confirmed")
	case t.Undoing != "" || t.Remaining() == 0:
		return n.rollBack(ctx, s, cmp.Or(t.WaitingFor, fmt.Sprintf("the change was not confirmed within %d s", int(t.Timeout.Seconds()))))
	case !t.IsApplied:
		target, err := n.targetOf(t.Version)
		if err != nil {
			return err
		}
		return n.applyTrial(ctx, s, target)
	}
	return nil
}

// onTrial calls do with the lock if the trial with a deadline is still open, and reports whether it is afterwards.
func (n Node) onTrial(ctx context.Context, deadline time.Duration, do func(*state) error) (isOpen bool, err error) {
	err = n.withState(ctx, func(s *state) error {
		if s.Trial == nil || s.Trial.Deadline != deadline {
			return nil
		}
		err := do(s)
		isOpen = s.Trial != nil
		return err
	})
	return isOpen, err
}

// decide probes until the open trial, if there is one, is confirmed or rolled back.
func (n Node) decide(ctx context.Context, onWait func(reason string)) error {
	s, err := n.load()
	if err != nil || s.Trial == nil {
		return err
	}
	t := s.Trial
	probation := t.Probation(n.ReachOptions())
	defer probation.Close()
	for {
		if isOpen, err := n.onTrial(ctx, t.Deadline, func(s *state) error { return n.advance(ctx, s) }); err != nil || !isOpen {
			return err
		}
		reason, hasPassed := probation.Check(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		isOpen, err := n.onTrial(ctx, t.Deadline, func(s *state) error {
			if hasPassed && !t.IsManual && s.Trial.Undoing == "" {
				return n.accept(s, t.Version)
			} else if s.Trial.WaitingFor == reason {
				return nil
			}
			s.Trial.WaitingFor = reason
			return n.save(s)
		})
		if err != nil || !isOpen {
			return err
		}
		onWait(reason)
		if err := probation.Pause(ctx); err != nil {
			return err
		}
	}
}

// RunGuard rolls the open trial back at its deadline, unless it ends before. It covers an agent that
// was killed or hangs, and so does not touch the cluster file system.
func (n Node) RunGuard(ctx context.Context) error {
	openTrial := func() (*reach.Trial, error) {
		s, err := n.load()
		if s.Trial == nil {
			return nil, err
		}
		return &s.Trial.Trial, err
	}
	return reach.AtDeadline(ctx, openTrial, func(t reach.Trial) error {
		_, err := n.onTrial(ctx, t.Deadline, func(s *state) error { return n.advance(ctx, s) })
		return err
	})
}

// logRollback tells the cluster log of a rollback.
func (n Node) logRollback(r *rejection) {
	audit.Log(n.Tree, "pve-network", clusterlog.Warning, "root@pam", "a change of "+n.Path()+" was rolled back: "+r.Reason)
}
