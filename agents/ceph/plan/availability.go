package plan

import (
	"maps"
	"slices"
	"strings"

	"etcpve/agents/ceph/state"
)

// A demand is what a pool asks of the OSDs.
type demand struct {
	steps         []state.RuleStep
	size, minSize int
}

func (p *planner) demandOf(pool state.Pool) demand {
	return demand{p.stepsOf(p.Ceph.Crush.RuleName(pool.Rule)), pool.Size, pool.MinSize}
}

// stepsOf returns the steps of a rule, also of one of ours that is yet to be created.
func (p *planner) stepsOf(rule string) []state.RuleStep {
	if r, exists := p.Ceph.Crush.Rule(rule); exists {
		return r.Steps
	}
	pl, _ := placementOf(rule)
	return state.SimpleRule(pl.domain, pl.class)
}

// staysAvailable reports whether a pool accepts I/O with a new demand on new targets, and makes the
// section wait if it does not. A change that brings a stopped pool no further from working is allowed.
func (p *planner) staysAvailable(pool state.Pool, wanted demand, targets []state.Target) bool {
	now := p.demandOf(pool)
	lackingNow := now.minSize - state.CountReplicas(now.steps, now.size, p.Ceph.Targets())
	replicas := state.CountReplicas(wanted.steps, wanted.size, targets)
	if wanted.minSize-replicas <= max(0, lackingNow) {
		return true
	}
	p.wait("this would stop the I/O of pool %s: its rule could place %d replicas on the OSDs that are up and in, and min_size is %d", pool.Name, replicas, wanted.minSize)
	return false
}

// poolsStayAvailable reports whether all pools accept I/O once the OSDs that isChanged selects are
// as the file says, and also once all are. The second check makes nodes agree that act at the same moment.
func (p *planner) poolsStayAvailable(isChanged func(state.Target) bool) bool {
	for _, targets := range [][]state.Target{p.plannedTargets(isChanged), p.plannedTargets(func(state.Target) bool { return true })} {
		for _, pool := range p.Ceph.OSDMap.Pools {
			if !pool.IsInternal() && !p.staysAvailable(pool, p.demandOf(pool), targets) {
				return false
			}
		}
	}
	return true
}

// plannedTargets returns the OSDs that take data after the selected ones have the state, class and
// location that the file asks for.
func (p *planner) plannedTargets(isChanged func(state.Target) bool) (targets []state.Target) {
	for _, t := range p.Ceph.Targets() {
		if !isChanged(t) {
			targets = append(targets, t)
			continue
		}
		if s, managed := p.Config.OSDWithUUID(t.OSD.UUID); goesOut(s) {
			continue
		} else if managed {
			t.Class = p.wantedClass(s, t.OSD)
		}
		if places, moves := p.wantedLocation(t.Buckets["host"]); moves {
			maps.DeleteFunc(t.Buckets, func(kind, _ string) bool { return !slices.Contains([]string{"osd", "host"}, kind) })
			for _, place := range places {
				kind, name, _ := strings.Cut(place, "=")
				t.Buckets[kind] = name
			}
		}
		targets = append(targets, t)
	}
	return targets
}
