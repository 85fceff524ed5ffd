package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/network/links/dhcp"
	"etcpve/agents/network/links/option"
	"etcpve/agents/network/links/ovs"
	"etcpve/agents/network/links/plan"
	"etcpve/agents/network/links/spec"
	"etcpve/cfs/format/lazyregexp"
)

// An applier takes the steps of the plans of one Set.
type applier struct {
	*session
	pass       int // the number of the plan, from 1
	done       []Step
	problems   []Problem          // of the last plan
	failedOnce []Problem          // of down commands, which are not tried again
	tried      map[string]error   // the outcome of steps that are tried only once in a Set
	refused    map[string]Problem // links that could not be created
	probed     map[string]bool    // the steps whose address has been probed
	ovsTimeout error              // makes the remaining steps for Open vSwitch fail at once
	hasNewLink bool               // a pre-up command has created its link, so the rest of its plan was dropped
}

// apply takes the steps of one plan, and reports whether another plan can do more. With
// onlyCheck it takes none, and reports each as a problem.
func (a *applier) apply(ctx context.Context, p plan.Plan, onlyCheck bool) (progress bool, err error) {
	lacking, reported := map[plan.Need]Problem{}, map[string]bool{}
	refusedBefore := len(a.refused)
	for n, step := range p.Steps {
		if slices.Contains(p.Built, n) && len(a.refused) > refusedBefore && !onlyCheck {
			return true, nil
		}
		if err := ctx.Err(); err != nil {
			return progress, err
		}
		if err := a.probeAddresses(ctx, p.Steps[n:]); err != nil {
			return progress, err
		}
		problem, blocked := blocker(step, lacking)
		if !blocked {
			mayCreate := a.isBeforeItsLink(step)
			failure := a.attempt(ctx, step, onlyCheck)
			if errors.Is(failure, errRecord) || failure != nil && ctx.Err() != nil {
				return progress, failure
			}
			if failure == nil && mayCreate && !a.isBeforeItsLink(step) {
				a.hasNewLink = true // the next plan sets it up before the commands of later links
				return true, nil
			}
			if failure == nil {
				progress = true
				continue
			}
			if problem = explain(step, failure); step.Action == plan.Create {
				a.refused[step.Link] = problem
			}
		}
		if step.Optional {
			continue
		}
		if step.Provides != (plan.Need{}) {
			lacking[step.Provides] = problem
		}
		if step.New != nil && step.New.Kind == spec.Veth {
			lacking[plan.Need{Link: step.New.Parent, What: plan.Exists}] = problem
		}
		if blocked && problem.Link != step.Link {
			problem = Problem{Link: step.Link, Message: fmt.Sprintf("waits for %s: %s", problem.Link, problem.Message), Package: problem.Package}
		}
		if !blocked || !reported[step.Link] {
			a.problems, reported[step.Link] = append(a.problems, problem), true
		}
	}
	return progress, nil
}

// blocker returns the problem of an earlier step that a step depends on.
func blocker(step Step, lacking map[plan.Need]Problem) (Problem, bool) {
	if len(lacking) > 0 {
		for _, need := range append(slices.Clip(step.Needs), plan.Need{Link: step.Link, What: plan.Exists}) {
			if problem, is := lacking[need]; is {
				return problem, true
			}
		}
	}
	return Problem{}, false
}

var (
	errNoEffect = errors.New("the change has no lasting effect")
	errRecord   = errors.New("write the record")
)

// attempt takes a step. Programs that fail are not started again in the same Set.
func (a *applier) attempt(ctx context.Context, step Step, onlyCheck bool) error {
	if err := a.tried[step.String()]; err != nil {
		return err
	}
	if onlyCheck {
		return errNoEffect
	}
	err := a.take(ctx, step)
	if err == nil {
		a.done = append(a.done, step)
	} else if step.Action == plan.Run && !a.mayNeedItsLink(step) || step.Action == plan.StartDHCP {
		a.tried[step.String()] = err
	}
	if step.Action == plan.Run && (err == nil || !step.Command.Phase.IsUp() && ctx.Err() == nil) {
		if err != nil {
			a.failOnce(explain(step, err))
			err = nil
		}
		index, _ := a.conn.Index(step.Link) // 0 if it does not exist
		a.record.Ran(step.Link, index, step.Command)
		if err := a.store.noteCommand(commandLine{step.Link, index, step.Command}); err != nil {
			return fmt.Errorf("%w: %w", errRecord, err)
		}
	}
	if a.afterStep != nil {
		a.afterStep(step)
	}
	return err
}

// failOnce notes the problem of a step that no later plan has.
func (a *applier) failOnce(p Problem) {
	p.Once = true
	a.failedOnce = append(a.failedOnce, p)
}

// mayNeedItsLink reports whether a command has run before its link was created, so that it gets a
// second try afterwards. ifupdown creates a VLAN, or the bridge of a second stanza, before that command.
func (a *applier) mayNeedItsLink(step Step) bool { return a.isBeforeItsLink(step) && a.pass == 1 }

// isBeforeItsLink reports whether a step is a pre-up command of a link that does not exist.
func (a *applier) isBeforeItsLink(step Step) bool {
	if step.Command.Phase != spec.PreUp {
		return false
	}
	_, err := a.conn.Index(step.Link)
	return err != nil
}

// What ip(8) and route(8) say if a route or an address is already as they were to make it.
var (
	alreadyThere = lazyregexp.New(`(RTNETLINK answers|SIOCADDRT|SIOCSIFADDR): File exists|(?i:address already assigned)`)
	alreadyGone  = lazyregexp.New(`(RTNETLINK answers|SIOCDELRT): No such process`)
)

// nothingToDelete matches what iptables, ebtables and ip(8) say of a rule, chain or address that does not exist.
var nothingToDelete = lazyregexp.New(`Bad rule \(does a matching rule exist|No chain/target/match by that name|Chain '\S+' does not exist|Couldn't load target|` +
	`rule does not exist|RULE_DELETE failed \(No such file|RTNETLINK answers: (No such file or directory|Cannot assign requested address)|(?i:address not found)`)

// runStep runs a command. It is no failure that its route or address has been taken care of, or that
// what a down command deletes is gone.
func (a *applier) runStep(ctx context.Context, s Step) error {
	defer a.conn.Forget()
	err := a.runCommand(ctx, s.Link, s.Command)
	switch {
	case err == nil, alreadyGone.MatchString(err.Error()):
	case s.MayBeDone && alreadyThere.MatchString(err.Error()):
	case !s.Command.Phase.IsUp() && nothingToDelete.MatchString(err.Error()):
	default:
		return err
	}
	return nil
}

func (a *applier) take(ctx context.Context, s Step) error {
	if s.OVS != nil {
		return a.runOVS(ctx, s.OVS)
	}
	switch s.Action {
	case plan.Create:
		if err := a.conn.Create(s.New); err != nil || s.New.Kind != spec.VRF {
			return err
		}
		return a.conn.MoveLocalRule()
	case plan.Delete:
		return a.conn.Delete(s.Link)
	case plan.Set:
		return a.conn.Set(s.Link, s.Option, s.Value)
	case plan.Up, plan.Down:
		return a.conn.SetUp(s.Link, s.Action == plan.Up)
	case plan.Attach, plan.Detach:
		return a.conn.SetMaster(s.Link, s.Value)
	case plan.ChangeVLANs:
		return a.conn.ChangeVLANs(s.Link, s.VLANs)
	case plan.AddRemote, plan.DeleteRemote:
		return a.conn.ChangeRemote(s.Link, s.IP, s.Action == plan.AddRemote)
	case plan.AddAddress:
		return a.conn.AddAddress(s.Link, s.Address)
	case plan.DeleteAddress:
		return a.conn.DeleteAddress(s.Link, s.Address)
	case plan.Announce:
		return a.conn.Announce(s.Link, s.IP)
	case plan.AddRoute:
		return a.conn.ReplaceRoute(s.Route)
	case plan.DeleteRoute:
		return a.conn.DeleteRoute(s.Route)
	case plan.StartDHCP, plan.StopDHCP:
		return a.changeDHCP(ctx, s)
	case plan.Run:
		return a.runStep(ctx, s)
	}
	return fmt.Errorf("unknown action %q", s.Action)
}

func (a *applier) runOVS(ctx context.Context, args []string) error {
	if a.ovsTimeout != nil {
		return a.ovsTimeout
	}
	defer a.conn.Forget()
	_, err := a.ovsSwitch().Run(ctx, args...)
	if ovs.TimedOut(err) {
		a.ovsTimeout = errors.New("ovs-vswitchd does not answer: restart the service " + ovs.Package)
		return a.ovsTimeout
	}
	return err
}

// leaseWait is how long Set waits for the first lease of a DHCP client, which up commands and
// services may need. The client goes on trying after that.
const leaseWait = 20 * time.Second

// stopTimeout is how long a DHCP client and its script have to exit.
const stopTimeout = 30 * time.Second

func (a *applier) changeDHCP(ctx context.Context, s Step) error {
	client := dhcp.Client{Link: s.Link, Family: s.Family}
	if s.Action == plan.StopDHCP {
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		return client.Stop(ctx)
	}
	if err := client.Start(ctx, dhcp.Request{From: s.Value, Address: s.IP, Metric: s.Metric}, filepath.Join(a.Dir, "dhcp.log")); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, leaseWait)
	defer cancel()
	for tick := time.Tick(50 * time.Millisecond); !a.conn.HasAddress(s.Link, s.Family); {
		select {
		case <-tick:
		case <-ctx.Done():
			if !client.IsRunning() {
				return dhcp.ErrExited
			}
			a.failOnce(Problem{Link: s.Link, Message: fmt.Sprintf("no DHCP server has answered within %s; the client keeps trying", leaseWait)})
			return nil
		}
	}
	client.WaitForScript(ctx)
	return nil
}

func (e *Engine) runCommand(ctx context.Context, link string, c spec.Command) error {
	timeout := cmp.Or(e.CommandTimeout, 30*time.Second)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	mode := "stop"
	if c.Phase.IsUp() {
		mode = "start"
	}
	_, err := host.System{}.Run(limited, host.Command{Argv: []string{"/bin/sh", "-c", c.Text}, Foreign: true, CleanEnv: true, Dir: "/",
		Env: append([]string{"IFACE=" + link, "LOGICAL=" + link, "ADDRFAM=" + cmp.Or(c.Family, "inet"), "METHOD=" + c.Method, "MODE=" + mode, "PHASE=" + string(c.Phase),
			"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, c.Env...)})
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("did not finish within %s, and was killed", timeout)
	}
	if exit, is := errors.AsType[*host.ExitError](err); is {
		return errors.New(strings.TrimPrefix(exit.Error(), "/bin/sh: "))
	}
	return err
}

// kernelPackage has all modules that interfaces need.
const kernelPackage = "linux-image-amd64"

// modules are the kernel's modules for the kinds of links, where they have another name.
var modules = map[spec.Kind]string{spec.Bond: "bonding", spec.VLAN: "8021q"}

// explain returns the problem of a step that failed, and names what the machine lacks.
func explain(step Step, err error) Problem {
	p := Problem{Link: step.Link, Message: fmt.Sprintf("%s: %v", step.Text(), err)}
	filtering := step.Action == plan.ChangeVLANs || step.Option != nil && (step.Option.Name == option.VLANAware || step.Option.Name == option.BridgeProtocol)
	switch unsupported := errors.Is(err, unix.EOPNOTSUPP); {
	case errors.Is(err, dhcp.ErrNoClient):
		p.Message, p.Package = err.Error(), dhcp.Package
	case unsupported && step.New != nil && (step.New.Kind != spec.VLAN || strings.Contains(err.Error(), "Unknown device type")):
		p.Message, p.Package = "the running kernel lacks the module "+cmp.Or(modules[step.New.Kind], string(step.New.Kind)), kernelPackage
	case unsupported && filtering:
		p.Message, p.Package = "the running kernel lacks VLAN-aware bridges (CONFIG_BRIDGE_VLAN_FILTERING)", kernelPackage
	}
	return p
}
