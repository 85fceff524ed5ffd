package links

import (
	"context"
	"maps"
	"slices"

	"etcpve/agents/network/links/spec"
)

// A Rule is an up command that adds one rule or chain of iptables.
type Rule struct {
	Link    string
	Command spec.Command
}

func (r Rule) String() string { return r.Link + ": " + string(r.Command.Phase) + " " + r.Command.Text }

// HasRule reports whether a command of a link adds a rule or chain that the kernel has already.
func (e *Engine) HasRule(ctx context.Context, link string, c spec.Command) bool {
	test, isRule := spec.TestMissing(c)
	return isRule && e.runCommand(ctx, link, test) != nil
}

// MissingRules returns the rules that the owner has added and the kernel lacks, as after a flush.
func (e *Engine) MissingRules(ctx context.Context) ([]Rule, error) {
	s, err := e.open(ctx, false)
	if err != nil {
		return nil, err
	}
	defer s.close()
	return s.missingRules(ctx), ctx.Err()
}

func (s *session) missingRules(ctx context.Context) (missing []Rule) {
	for _, link := range slices.Sorted(maps.Keys(s.record.History)) {
		for _, c := range s.record.History[link].Done {
			if test, isRule := spec.TestMissing(c); isRule && s.runCommand(ctx, link, test) == nil {
				missing = append(missing, Rule{link, c})
			}
		}
	}
	return missing
}

// SetAndRestoreRules is Set, and also adds the missing rules again. It looks for them afterwards,
// because one of the commands may flush a chain.
func (e *Engine) SetAndRestoreRules(ctx context.Context, c Config) (Result, error) {
	s, err := e.open(ctx, true)
	if err != nil {
		return Result{}, err
	}
	defer s.close()
	first, err := s.converge(ctx, c, nil)
	if err != nil {
		return first, err
	}
	missing := s.missingRules(ctx)
	if len(missing) == 0 {
		return first, ctx.Err()
	}
	for _, r := range missing {
		s.record.Forget(r.Link, r.Command)
	}
	second, err := s.converge(ctx, c, nil)
	return Result{Steps: slices.Concat(first.Steps, second.Steps), Problems: distinct(slices.Concat(seenOnce(first.Problems), second.Problems))}, err
}
