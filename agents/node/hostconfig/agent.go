package hostconfig

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/statefile"
)

// An Agent applies the files. Their names are its keys.
type Agent struct {
	Files
	log  *slog.Logger
	loop func() *reconcile.Loop
}

// NewAgent prepares an agent.
func NewAgent(f Files, log *slog.Logger) *Agent {
	a := &Agent{Files: f, log: log}
	keys := func(context.Context) ([]string, error) {
		return []string{hostfiles.Hosts, hostfiles.Resolver, hostfiles.Timezone}, nil
	}
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		return reconcile.NewLoop(a, reconcile.Options{Name: "host", Tree: f.Tree, Node: f.Node, Log: log, Keys: keys, Resync: 20 * time.Second})
	})
	return a
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error { return a.Loop().Run(ctx) }

// Wanted is a file of the tree.
type Wanted struct {
	Name    string
	Content []byte // nil if there is none
	Value   string // see valueOf
}

// Desired reads a file.
func (a *Agent) Desired(v *view.View, name string) (Wanted, error) {
	content, err := v.Read(hostfiles.Path(a.Node, name))
	if errors.Is(err, fs.ErrNotExist) {
		return Wanted{Name: name}, nil
	}
	return Wanted{name, append([]byte{}, content...), valueOf(name, string(content))}, errors.Join(err, a.check(name, string(content)))
}

// Seen is a setting of the machine.
type Seen struct {
	Local    string // what it has, in the form of valueOf
	Applied  string // what it was last given
	Obstacle error  // why it cannot be given the wanted value
}

// Observe reads the machine's file.
func (a *Agent) Observe(_ context.Context, name string, w Wanted) (s Seen, err error) {
	if s.Applied, err = readIfExists(a.record(name)); err != nil || w.Value == "" {
		return s, err
	}
	if s.Obstacle = a.checkOwner(name); name == hostfiles.Timezone {
		s.Obstacle = CheckZone(w.Value)
	}
	local, err := a.read(name)
	s.Local = valueOf(name, local)
	return s, err
}

// Track forgets a file that was removed from the tree, so that it is applied again when it returns.
func (a *Agent) Track(name string, w Wanted, s Seen) {
	if w.Value == "" && s.Applied != "" {
		_ = os.Remove(a.record(name)) // tried again at the next run
	}
}

// An Action writes a file of the machine.
type Action struct{ Wanted }

func (a Action) String() string {
	if a.Name == hostfiles.Timezone {
		return "set the time zone " + a.Value
	}
	return "write /etc/" + a.Name
}

// Describe returns the action as data.
func (a Action) Describe() reconcile.Step {
	return reconcile.Step{Object: "/etc/" + a.Name, Verb: "write", Reason: "the file has changed"}
}

// Plan writes a new version, and one that the machine has lost.
func (a *Agent) Plan(w Wanted, s Seen) []Action {
	if w.Value == "" || s.Obstacle != nil || w.Value == s.Applied && s.Local != "" {
		return nil
	}
	return []Action{{w}}
}

// Apply keeps a copy of a file that others have written.
func (a *Agent) Apply(ctx context.Context, name string, action Action) error {
	return a.withLock(ctx, func() error {
		saved, e1 := view.Of(a.Tree).Text(hostfiles.Path(a.Node, name))
		applied, e2 := readIfExists(a.record(name))
		local, e3 := a.read(name)
		if err := errors.Join(e1, e2, e3); err != nil || saved != string(action.Content) { // the API was quicker
			return err
		}
		if was := valueOf(name, local); was != action.Value {
			if was != applied && was != "" && name != hostfiles.Timezone {
				kept, err := host.KeepCopy(a.Local(name), []byte(local))
				if err != nil {
					return err
				}
				a.log.Info("kept a copy of the machine's file", "agent", "host", "path", kept)
			}
			if err := a.write(name, action.Value); err != nil {
				return err
			}
		}
		return statefile.Write(a.record(name), []byte(action.Value), 0o600)
	})
}

// Report names drift.
func (a *Agent) Report(name string, w Wanted, s Seen, _ error) reconcile.Report {
	r := reconcile.Report{Path: hostfiles.Path(a.Node, name), Content: w.Content}
	switch {
	case s.Obstacle != nil:
		r.Errors = []string{s.Obstacle.Error()}
	case w.Value == "" || w.Value != s.Applied || w.Value == s.Local:
	case name == hostfiles.Timezone:
		r.Pending = []reconcile.Pending{{Key: "drift", Reason: "the time zone was changed to " + s.Local + " on the node"}}
	default:
		r.Pending = []reconcile.Pending{{Key: "drift", Reason: "/etc/" + name + " was changed on the node; copy one of the two files over the other"}}
	}
	return r
}
