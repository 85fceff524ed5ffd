// Package links makes the network of a node what an interfaces file describes.
//
// An Engine applies differences only, adds before it removes, and removes only what its owner
// created or adopted. It works in the network namespace of the process.
package links

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/network/links/dhcp"
	"etcpve/agents/network/links/kernel"
	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/ovs"
	"etcpve/agents/network/links/plan"
	"etcpve/agents/network/links/spec"
	"etcpve/cfs/format/interfaces"
)

// The owners of a node's links.
const (
	// Host owns the node's own network. It adopts the existing links that its configuration describes.
	Host = "host"
	// SDN adds to the node's network. It does not adopt links that its configuration only names, and
	// keeps a bridge for as long as guests use it.
	SDN = "sdn"
)

type (
	// A Config is the desired network of one owner.
	Config = spec.Config
	// A Step is one change of the machine.
	Step = plan.Step
	// A Problem is why a link is not as desired.
	Problem = plan.Problem
)

// FromInterfaces returns the network that a file describes. The error joins an *interfaces.Error for
// each wrong option. The Config can be used even then: those interfaces are left as they are.
func FromInterfaces(f *interfaces.File) (Config, error) { return spec.FromInterfaces(f) }

// An Engine applies the configurations of one owner.
type Engine struct {
	Owner string
	Dir   string // has the records of all owners of the node, and the lock that lets one work at a time

	// Skip, if set, returns why an interface must not be touched, or "".
	Skip func(name string) (reason string)

	// Probed are the addresses that a link gets only after it has asked its network, by ARP or NDP, whether
	// another host has them. If one has, Set stops there with an *AddressInUseError.
	Probed map[netip.Addr]bool

	OVS            string        // the socket of Open vSwitch's database; default /run/openvswitch/db.sock
	CommandTimeout time.Duration // of each up and down command; default 30 seconds

	afterStep func(Step) // lets tests interrupt a Set
}

// A Result has the steps that were taken or are planned, and the links that are not as desired.
type Result struct {
	Steps    []Step
	Problems []Problem
}

// A session is an engine at work.
type session struct {
	*Engine
	conn    *kernel.Conn
	store   store
	record  plan.Record
	others  map[string]plan.Record
	release func()
}

// open reads the records. With lock, it first waits until no other engine of the node works.
func (e *Engine) open(ctx context.Context, lock bool) (s *session, err error) {
	s = &session{Engine: e, release: func() {}}
	if lock {
		if err := os.MkdirAll(e.Dir, 0o700); err != nil {
			return nil, err
		}
		if s.release, err = host.Flock(ctx, filepath.Join(e.Dir, "lock")); err != nil {
			return nil, err
		}
	}
	if s.conn, err = kernel.Open(); err != nil {
		s.release()
		return nil, err
	}
	s.store = store{dir: e.Dir, owner: e.Owner}
	if s.store.boot, err = s.conn.Identity(); err == nil {
		s.record, s.others, err = s.store.load()
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *session) close() {
	s.conn.Close()
	s.release()
}

func (e *Engine) ovsSwitch() ovs.Switch { return ovs.Switch(cmp.Or(e.OVS, ovs.DefaultSocket)) }

// observe returns all that the plan for a configuration depends on. It changes nothing.
func (s *session) observe(ctx context.Context, c Config) (in plan.Input, err error) {
	in = plan.Input{Owner: s.Owner, AddsOn: s.Owner != Host, Desired: c, Record: s.record, Others: s.others, Skipped: map[string]string{}}
	in.OVS = s.ovsSwitch().Observe(ctx)
	in.Kernel, err = s.conn.Observe(func(name string) bool {
		want, old := c.Links[name], s.record.Links[name]
		return want != nil && len(want.Remotes) > 0 || old != nil && len(old.Remotes) > 0
	})
	if err != nil {
		return in, err
	}
	if hasDriverOptions(c.Links) || hasDriverOptions(s.record.Links) {
		for _, l := range in.Kernel.Links { // all of them, because the file may use an altname
			s.conn.ObserveDriver(l)
		}
	}
	in.DHCP = dhcp.Running(func(name string) bool { return in.Kernel.Links[name] != nil })
	for name, l := range c.Links {
		if l.Kind == spec.OVSBridge && in.OVS.Unavailable == "" && in.OVS.Ports[name] == nil {
			in.OVS.Userspace = !kernel.HasOVSDatapath()
			break
		}
	}
	if s.Skip != nil {
		for _, links := range []map[string]*spec.Link{c.Links, s.record.Links} {
			for name := range links {
				if reason := s.Skip(name); reason != "" {
					in.Skipped[name] = reason
				}
			}
		}
	}
	return in, ctx.Err()
}

func hasDriverOptions(links map[string]*spec.Link) bool {
	for _, l := range links {
		if slices.ContainsFunc(option.In(option.Driver), func(o *option.Option) bool { return l.Settings[o.Name] != "" }) {
			return true
		}
	}
	return false
}

// Plan returns the steps that Set would take, and changes nothing.
func (e *Engine) Plan(ctx context.Context, c Config) (Result, error) {
	s, err := e.open(ctx, false)
	if err != nil {
		return Result{}, err
	}
	defer s.close()
	in, err := s.observe(ctx, c)
	if err != nil {
		return Result{}, err
	}
	p := plan.New(in)
	return Result{Steps: p.Steps, Problems: p.Problems}, nil
}

// Set makes the network what c describes. A link that cannot be configured is a problem in the
// result, and the others are still applied. The error says that the network could not be read, the
// record could not be written, or ctx ended; the next Set then continues the work.
func (e *Engine) Set(ctx context.Context, c Config) (Result, error) {
	s, err := e.open(ctx, true)
	if err != nil {
		return Result{}, err
	}
	defer s.close()
	return s.converge(ctx, c, nil)
}

// Adopt records that another program, such as ifupdown, has applied c since the machine started. The
// owner then has those links and addresses, and their up commands count as run. If the owner has a
// record, Adopt only adds the links named in late that it lacks.
func (e *Engine) Adopt(ctx context.Context, c Config, late ...string) error {
	s, err := e.open(ctx, true)
	if err != nil {
		return err
	}
	defer s.close()
	if s.store.stored != nil && len(late) == 0 {
		return nil
	}
	in, err := s.observe(ctx, c)
	if err != nil {
		return err
	}
	adopted := plan.Adopted(in)
	if s.store.stored == nil {
		return s.store.save(adopted)
	}
	return s.store.save(s.record.With(adopted, late))
}

// maxPasses limits how often Set plans. A second plan has what the kernel changed as a side effect of
// the first, and the last one only checks.
const maxPasses = 5

// converge plans and applies until nothing more can be done. If final is not nil, it is what the owner
// has afterwards, instead of c.
func (s *session) converge(ctx context.Context, c Config, final map[string]*spec.Link) (Result, error) {
	a := &applier{session: s, tried: map[string]error{}, refused: map[string]Problem{}, probed: map[string]bool{}}
	var in plan.Input
	var p plan.Plan
	var lasting []Problem
	for a.pass = 1; ; a.pass++ {
		var err error
		if in, err = s.observe(ctx, c); err != nil {
			return Result{Steps: a.done}, err
		}
		if in.Refused, in.Final = a.refused, final; final == nil {
			in.Probed = s.Probed
		}
		p = plan.New(in)
		s.record, a.problems = p.Intent, nil
		lasting = append(lasting, seenOnce(p.Problems)...)
		if len(p.Steps) == 0 {
			break
		}
		if err := s.store.save(s.record); err != nil {
			return Result{Steps: a.done}, err
		}
		progress, err := a.apply(ctx, p, a.pass == maxPasses)
		if err != nil {
			return Result{Steps: a.done}, err
		}
		if !progress {
			break
		}
		if a.hasNewLink { // each command runs once, so this ends
			a.hasNewLink = false
			a.pass--
		}
	}
	problems := slices.Concat(p.Problems, lasting, a.problems, a.failedOnce)
	failed := map[string]bool{}
	for _, problem := range a.problems {
		failed[problem.Link] = true
	}
	s.record = s.record.Settle(p.Goal, failed, func(name string) int {
		if l := in.Kernel.Links[name]; l != nil {
			return l.Index
		}
		return 0
	})
	return Result{Steps: a.done, Problems: distinct(problems)}, s.store.save(s.record)
}

// seenOnce returns the problems that only the plan which causes them can see.
func seenOnce(problems []Problem) []Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p Problem) bool { return !p.Once })
}

// distinct returns the problems without repetitions, sorted by link.
func distinct(problems []Problem) []Problem {
	seen := map[Problem]bool{}
	for _, p := range problems {
		seen[p] = true
	}
	return slices.SortedFunc(maps.Keys(seen), func(a, b Problem) int {
		return cmp.Compare(fmt.Sprint(a.Link, "\x00", a), fmt.Sprint(b.Link, "\x00", b))
	})
}
