package plan

import (
	"maps"
	"slices"

	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/spec"
	"etcpve/cfs/format/lazyregexp"
)

// A Record is what an owner has created or adopted. While steps are applied it has both the old and
// the new configuration, so that the next plan can finish or undo an interrupted one.
type Record struct {
	Links   map[string]*spec.Link `json:",omitempty"`
	Raised  map[string]bool       `json:",omitempty"` // existing links that were down until the owner brought them up
	History map[string]*History   `json:",omitempty"`
	Carried Carried               `json:",omitzero"`
}

// A History has the state of a link's commands.
type History struct {
	Index int            `json:",omitempty"` // of the link for which they ran; 0 before it existed
	Done  []spec.Command `json:",omitempty"` // up commands that have run
	Due   []spec.Command `json:",omitempty"` // down commands that have yet to run

	// Dropped are up commands that left the file and were not undone. A restore does not repeat them.
	Dropped []spec.Command `json:",omitempty"`
}

// Carried is what belongs to somebody else and is to be put back after the steps that destroy it.
type Carried struct {
	Guests    []Guest          `json:",omitempty"`
	Addresses []CarriedAddress `json:",omitempty"`
	Routes    []CarriedRoute   `json:",omitempty"`
}

// A Guest is the port of a guest on a bridge.
type Guest struct {
	Name, Bridge string
	Index        int
	VLANs        *spec.VLANs       `json:",omitempty"` // nil if the bridge does not filter
	Settings     map[string]string `json:",omitempty"` // of a port
}

// A CarriedAddress is an address with the link that is to have it.
type CarriedAddress struct {
	Link, From string
	spec.Address
}

// A CarriedRoute is a route with the link through which it led before.
type CarriedRoute struct {
	From string
	spec.Route
}

// Ran notes that a command of a link has run. Index is the link's number, or 0.
func (r *Record) Ran(link string, index int, c spec.Command) {
	if r.History == nil {
		r.History = map[string]*History{}
	}
	h := r.History[link]
	if h == nil {
		h = &History{}
		r.History[link] = h
	}
	if !c.Phase.IsUp() {
		h.Due = withoutEach(h.Due, []spec.Command{c})
		return
	}
	h.Dropped = withoutEach(h.Dropped, []spec.Command{c})
	if h.Done = append(slices.Clip(h.Done), c); c.Phase == spec.PostUp {
		h.Index = index
	}
}

// Forget has the next plan run an up command of a link again.
func (r *Record) Forget(link string, c spec.Command) {
	r.History[link].Done = withoutEach(r.History[link].Done, []spec.Command{c})
}

// withoutEach returns list without one occurrence of each of others.
func withoutEach(list, others []spec.Command) []spec.Command {
	list = slices.Clone(list)
	for _, c := range others {
		if n := slices.IndexFunc(list, c.Same); n >= 0 {
			list = slices.Delete(list, n, n+1)
		}
	}
	return list
}

// Settle returns the record after the steps of a plan. A link in failed keeps what the intent has of
// it, so that the next plan still removes what this one could not.
func (r Record) Settle(goal map[string]*spec.Link, failed map[string]bool, index func(name string) int) Record {
	settled := Record{Links: maps.Clone(goal), Raised: map[string]bool{}, History: map[string]*History{}}
	if settled.Links == nil {
		settled.Links = map[string]*spec.Link{}
	}
	for name := range failed {
		if l := r.Links[name]; l != nil {
			settled.Links[name] = l
		}
	}
	for _, guest := range r.Carried.Guests {
		if settled.Links[guest.Bridge] != nil && index(guest.Bridge) == 0 { // it could not be created again
			settled.Carried.Guests = append(settled.Carried.Guests, guest)
		}
	}
	for name, l := range settled.Links {
		if r.Raised[name] {
			settled.Raised[name] = true
		}
		h := History{}
		if r.History[name] != nil {
			h = *r.History[name]
		}
		if h.Index == 0 {
			h.Index = index(name)
		}
		if len(l.Commands)+len(h.Done)+len(h.Due)+len(h.Dropped) > 0 {
			settled.History[name] = &h
		}
	}
	return settled
}

// Adopted returns the record of an owner whose links another program has configured.
func Adopted(in Input) Record {
	in.Record = Record{}
	p := &planner{Input: in}
	p.simulate()
	p.selectLinks()
	r := Record{Links: map[string]*spec.Link{}, History: map[string]*History{}}
	for name, l := range p.want {
		if have := p.links[name]; have != nil && have.Up && len(l.Commands) > 0 {
			done := slices.DeleteFunc(slices.Clone(l.Commands), func(c spec.Command) bool { return !c.Phase.IsUp() })
			r.History[name] = &History{Index: have.Index, Done: done}
		}
		if p.exists(name) {
			r.Links[name] = l
		}
	}
	return r
}

// With returns the record with those of some links of another one that it lacks.
func (r Record) With(other Record, names []string) Record {
	links, history := map[string]*spec.Link{}, map[string]*History{}
	for _, name := range names {
		if other.Links[name] != nil && r.Links[name] == nil {
			if links[name] = other.Links[name]; other.History[name] != nil {
				history[name] = other.History[name]
			}
		}
	}
	maps.Copy(links, r.Links)
	maps.Copy(history, r.History)
	r.Links, r.History = links, history
	return r
}

// beginIntent sets the record for the time in which the steps are applied.
func (p *planner) beginIntent() {
	p.Intent.Links, p.Goal = maps.Clone(p.old), maps.Clone(p.want)
	p.Intent.Raised, p.Intent.History = map[string]bool{}, map[string]*History{}
	maps.Copy(p.Intent.Raised, p.Record.Raised)
	for name, l := range p.want {
		if old := p.old[name]; old != nil {
			l = spec.Merge(old, l)
		}
		if l.Settings[option.MTU] == "" && p.followsMTU(l) { // it goes on following while the links below it change
			l = l.Clone()
			l.Settings[option.MTU] = option.Auto
		}
		p.Intent.Links[name] = l
	}
	for name := range p.frozen {
		if old := p.old[name]; old != nil {
			p.Goal[name] = old
		}
	}
	if p.Final != nil {
		p.Goal = p.Final
	}
	for name, h := range p.Record.History {
		p.Intent.History[name] = p.nextHistory(name, *h)
	}
	p.inheritRules()
}

// addsRule matches a command that adds a routing rule. Running it again would add a second one.
var addsRule = lazyregexp.New(`^(\S*/)?ip(\s+-\S+(\s+inet6?)?)*\s+(ru|rule)\s+add\s[^$;&]*$`)

// inheritRules counts the commands for routing rules as run that move unchanged with a link's addresses.
func (p *planner) inheritRules() {
	for from, heir := range p.heirs {
		for _, c := range p.pending(p.want[heir], spec.PostUp) {
			if h := p.Intent.History[from]; h != nil && addsRule.MatchString(c.Text) && slices.ContainsFunc(h.Dropped, c.Same) {
				p.Intent.Ran(heir, 0, c)
			}
		}
	}
}

// nextHistory forgets the up commands that no longer apply, and schedules the down commands that undo
// them: all of them if the link goes away or was replaced, else those that left the file with them.
func (p *planner) nextHistory(name string, h History) *History {
	if p.frozen[name] {
		return &h
	}
	downs := slices.DeleteFunc(slices.Clone(orNone(p.old[name]).Commands), func(c spec.Command) bool { return c.Phase.IsUp() })
	have, want := p.links[name], p.want[name]
	replaced := h.Index != 0 && (have == nil || have.Index != h.Index || p.doomed[name])
	switch {
	case h.Index == 0 && len(h.Done) == 0:
	case want == nil || replaced:
		inverses, _ := spec.Undo(h.Done, downs) // also the rules that the new link adds again
		h = History{Due: slices.Concat(h.Due, downs, inverses)}
	default:
		if vanished := withoutEach(h.Done, want.Commands); len(vanished) > 0 {
			undo := withoutEach(downs, want.Commands)
			inverses, left := spec.Undo(vanished, undo)
			if h.Done, h.Due = withoutEach(h.Done, vanished), slices.Concat(h.Due, undo, inverses); len(undo) == 0 {
				h.Dropped = slices.Concat(h.Dropped, left)
			}
		}
		if p.Final != nil {
			pending := withoutEach(want.Commands, h.Done)
			back := withoutEach(pending, withoutEach(pending, h.Dropped))
			h.Done, h.Dropped = slices.Concat(h.Done, back), withoutEach(h.Dropped, back)
		}
	}
	return &h
}

// NotUndone returns the up commands of next that a restore of the links before does not take back.
func NotUndone(before, next map[string]*spec.Link) (left []string) {
	for _, name := range spec.InOrder(next) {
		added := withoutEach(next[name].Commands, orNone(before[name]).Commands)
		ups := slices.DeleteFunc(slices.Clone(added), func(c spec.Command) bool { return !c.Phase.IsUp() })
		_, commands := spec.Undo(ups, withoutEach(added, ups))
		for _, c := range commands {
			left = append(left, name+": "+string(c.Phase)+" "+c.Text)
		}
	}
	return left
}

// runDue runs the scheduled down commands of a phase. Those of a link that is still wanted all run
// in the first phase, before its new up commands.
func (p *planner) runDue(phase spec.Phase) {
	names := sortedKeys(p.Intent.History)
	slices.SortStableFunc(names, func(a, b string) int { return orNone(p.old[b]).Order - orNone(p.old[a]).Order }) // the last one up goes down first
	for _, name := range names {
		for _, of := range []spec.Phase{spec.PreDown, spec.PostDown} {
			when := of
			if p.want[name] != nil {
				when = spec.PreDown
			}
			for _, c := range p.Intent.History[name].Due {
				if c.Phase == of && when == phase && !p.frozen[name] {
					p.run(name, c)
				}
			}
		}
	}
}

// pending returns the up commands of a phase that have not run yet.
func (p *planner) pending(l *spec.Link, phase spec.Phase) []spec.Command {
	var done []spec.Command
	if h := p.Intent.History[l.Name]; h != nil {
		done = h.Done
	}
	return slices.DeleteFunc(withoutEach(l.Commands, done), func(c spec.Command) bool { return c.Phase != phase || l.Down })
}

// runUp runs the pending commands of a phase. A filter rule that the file has after a new one is added
// again, so that the chain has the order that a boot gives it.
func (p *planner) runUp(l *spec.Link, phase spec.Phase) {
	pending := p.pending(l, phase)
	for _, c := range l.Commands {
		if c.Phase != phase {
			continue
		}
		sequence, again := spec.Reorder(c)
		added := Need{What: sequence}
		switch n := slices.IndexFunc(pending, c.Same); {
		case n >= 0:
			pending = slices.Delete(pending, n, n+1)
			if p.run(l.Name, c); sequence != "" {
				p.Steps[len(p.Steps)-1].Provides, p.grown[sequence] = added, true
			}
		case p.grown[sequence] && !l.Down:
			p.add(Step{Link: l.Name, Action: Run, Detail: string(c.Phase) + " " + c.Text + " again, to keep the order of the rules",
				Operands: Operands{Command: again, Optional: true, Needs: []Need{added}}})
		}
	}
}

func (p *planner) run(link string, c spec.Command) {
	mayBeDone := p.Final != nil || slices.Contains(slices.Collect(maps.Values(p.heirs)), link)
	p.add(Step{Link: link, Action: Run, Detail: string(c.Phase) + " " + c.Text, Operands: Operands{Command: c, MayBeDone: mayBeDone}})
}
