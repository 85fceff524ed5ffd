// Package plan computes the steps from the observed network to the desired one. It is pure.
//
// The planner works on a copy of the observed state, which it changes as the kernel will for each
// step. Where the kernel does more, the next plan has the rest.
package plan

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"etcpve/agents/network/links/dhcp"
	"etcpve/agents/network/links/kernel"
	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/ovs"
	"etcpve/agents/network/links/spec"
)

// Input is all that a plan depends on.
type Input struct {
	Owner   string
	AddsOn  bool // the owner adds to a network that somebody else configures
	Desired spec.Config
	Final   map[string]*spec.Link // if not nil, what the owner is to have afterwards, instead of Desired
	Skipped map[string]string     // the reason, for links that must not be touched
	Record  Record
	Others  map[string]Record // by owner
	Kernel  kernel.State
	OVS     ovs.State
	DHCP    map[dhcp.Client]bool // that run

	Refused map[string]Problem  // links that the kernel has just refused to create
	Probed  map[netip.Addr]bool // addresses that a link gets only if no other host has them
}

// A Plan leads from the observed state to the desired one.
type Plan struct {
	Steps    []Step
	Built    []int // the number of steps until the links of each stage exist; if one was refused, the rest is to be planned again
	Problems []Problem
	Intent   Record                // is to be stored before the first step
	Goal     map[string]*spec.Link // is what the owner has after the last step
}

// An Action is the kind of a step.
type Action string

// The actions.
const (
	Create        Action = "create"
	Delete        Action = "delete"
	Set           Action = "set"
	Up            Action = "bring up"
	Down          Action = "take down"
	Attach        Action = "attach"
	Detach        Action = "detach"
	ChangeVLANs   Action = "change VLANs"
	AddRemote     Action = "add remote"
	DeleteRemote  Action = "delete remote"
	AddAddress    Action = "add address"
	DeleteAddress Action = "delete address"
	Announce      Action = "announce"
	AddRoute      Action = "add route"
	DeleteRoute   Action = "delete route"
	StartDHCP     Action = "start DHCP"
	StopDHCP      Action = "stop DHCP"
	Run           Action = "run"
)

// A Step is one change of the machine.
type Step struct {
	Link       string
	Action     Action
	Detail     string `json:",omitempty"`
	Interrupts bool   `json:",omitempty"` // traffic that works now stops, for a moment or for good

	Operands `json:"-"`
}

// Operands say exactly what a step does. Which of them are set depends on its action.
type Operands struct {
	New     *spec.Link
	Option  *option.Option
	Value   string // of Option; the master to attach to; or the link that a lease comes from
	VLANs   kernel.VLANChange
	Address spec.Address
	IP      netip.Addr
	Route   spec.Route
	Family  spec.Family
	Metric  uint32 // of a lease's routes
	Command spec.Command
	OVS     []string // if set, the step runs ovs-vsctl with these arguments

	// MayBeDone says that the address or route which the command adds may be there: it has moved
	// from another link, or is part of a snapshot.
	MayBeDone bool

	Probe bool     // the address is added only if no other host answers for it
	Cards []string // through which that probe leaves the node

	Optional bool   // it saves what belongs to somebody else, and may fail
	Provides Need   // is lacking if the step fails
	Needs    []Need // besides the existence of Link; if one is lacking, the step is left out
}

// A Need is a result of one step that later steps depend on.
type Need struct{ Link, What string }

// What a step can need of a link.
const (
	Exists   = "exists"
	attached = "attached"
)

func hasAddresses(link string, family spec.Family) Need { return Need{link, fmt.Sprint("IPv", family)} }

// Text returns the step without the name of its link.
func (s Step) Text() string {
	if s.Detail == "" {
		return string(s.Action)
	}
	return string(s.Action) + " " + s.Detail
}

func (s Step) String() string { return s.Link + ": " + s.Text() }

// A Problem is why a link is not as desired.
type Problem struct {
	Link    string
	Message string
	Package string `json:",omitempty"` // of Debian, that has what is missing
	Kept    bool   `json:",omitempty"` // the link was not deleted because guests use it
	Once    bool   `json:"-"`          // the steps cause it, and later plans do not see it
}

func (p Problem) Error() string {
	if p.Package != "" {
		return fmt.Sprintf("%s: %s: apt install %s", p.Link, p.Message, p.Package)
	}
	return p.Link + ": " + p.Message
}

type planner struct {
	Input
	Plan

	old     map[string]*spec.Link   // the record's links
	want    map[string]*spec.Link   // the desired ones that may be changed
	ports   map[string][]string     // of wanted links
	order   []string                // wanted links, each after those that it stands on
	frozen  map[string]bool         // links to leave as they are
	started map[string]bool         // links that an early stage has brought up
	grown   map[string]bool         // sequences of filter rules that have got a new one
	gone    []string                // recorded links that are no longer wanted
	doomed  map[string]bool         // links to delete
	heirs   map[string]string       // where the addresses of a link move to
	leases  map[dhcp.Client]lease   // that move to a client
	moved   map[CarriedAddress]bool // addresses that move to another link

	// Indexes that are built on first use.
	ovsMembers map[string]string // the wanted Open vSwitch bond of each member
	wanted     map[netip.Addr]bool
	recorded   map[spec.RouteKey][]spec.Route

	simulation
}

// New returns the plan for in, which it does not change.
func New(in Input) Plan {
	p := &planner{Input: in, started: map[string]bool{}, grown: map[string]bool{}}
	p.simulate()
	p.selectLinks()
	p.findDoomed()
	p.findHeirs()
	p.beginIntent()

	p.runDue(spec.PreDown)
	p.stopDHCP()
	p.deleteObstacles()
	all := p.order
	for _, stage := range p.earlyStages() {
		p.order = stage
		p.buildLinks()
		p.attachBuiltPorts()
		p.eachWanted(p.finishLink)
		p.eachWanted(p.addAddresses)
		p.addWantedRoutes()
		p.startLinks()
	}
	p.order = all
	p.buildLinks()
	p.attachPorts()
	p.eachWanted(p.finishLink)
	p.eachWanted(p.addAddresses) // those that need a probe, and those that a link lost by leaving a bond or a VRF
	p.returnGuests()
	p.syncRoutes()
	p.deleteAddresses()
	p.deleteRoutesOfLeases()
	p.removeGone()
	p.announce()
	p.runDue(spec.PostDown)
	p.startLinks()
	return p.Plan
}

// earlyStages returns the groups of links that are brought up completely before the others are begun.
// ifupdown runs the up commands of an interface before the pre-up commands of the next one.
func (p *planner) earlyStages() (stages [][]string) {
	first, hasPostUp := 0, false
	for n, name := range p.order {
		if l := p.want[name]; hasPostUp && len(p.pending(l, spec.PreUp)) > 0 {
			stages, first, hasPostUp = append(stages, p.order[first:n]), n, false
		}
		hasPostUp = hasPostUp || len(p.pending(p.want[name], spec.PostUp)) > 0
	}
	return stages
}

// buildLinks creates the links that no earlier stage has, and gives them their addresses.
func (p *planner) buildLinks() {
	for _, name := range p.order {
		if !p.started[name] {
			p.build(p.want[name])
		}
	}
	p.Built = append(p.Built, len(p.Steps))
	p.eachWanted(p.addEarlyAddresses)
}

// startLinks starts DHCP and runs the up commands of the links that no earlier stage has.
func (p *planner) startLinks() {
	p.eachWanted(func(l *spec.Link) {
		if !p.started[l.Name] {
			p.startDHCP(l)
			p.runUp(l, spec.PostUp)
		}
	})
	for _, name := range p.order {
		p.started[name] = true
	}
}

// eachWanted calls do for each wanted link that exists by now.
func (p *planner) eachWanted(do func(*spec.Link)) {
	for _, name := range p.order {
		if p.exists(name) {
			do(p.want[name])
		}
	}
}

func (p *planner) add(s Step) { p.Steps = append(p.Steps, s) }

func (p *planner) problemf(link, format string, args ...any) {
	p.Problems = append(p.Problems, Problem{Link: link, Message: fmt.Sprintf(format, args...)})
}

// none stands for a link that a configuration does not have. It is never changed.
var none = &spec.Link{}

func orNone(l *spec.Link) *spec.Link {
	if l == nil {
		return none
	}
	return l
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
