// Package systemd calls the node's systemd over D-Bus, with one connection per call, and reports a
// clear error on a machine without systemd.
package systemd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"
)

// ErrNotBooted is the answer to every call on a machine with another init.
var ErrNotBooted = errors.New("this node was not booted with systemd (PID 1), which manages services, mounts and reboots")

// A Manager is the systemd that runs this machine.
type Manager struct{}

// A State is what systemd knows of a unit.
type State struct {
	Description string
	Active      string // active, inactive, failed, …
	Sub         string // running, exited, dead, …
	File        string // enabled, static, masked, …; "" without a unit file
}

// A Job is a change of a unit's state.
type Job struct {
	Verb    string // start, stop, restart; reload, which restarts a unit that cannot reload
	Unit    string
	NoBlock bool // the job is only queued: it ends the caller
	Final   bool // no later job replaces it, as for a shutdown
}

// Limits of calls. A job has its unit's time-outs; ours is for a connection that was lost.
const (
	callTimeout = time.Minute
	jobTimeout  = 15 * time.Minute
)

// Booted fails unless systemd is PID 1, by the test of sd_booted(3).
func (Manager) Booted() error {
	if unix.Access("/run/systemd/system", unix.F_OK) != nil {
		return ErrNotBooted
	}
	return nil
}

// call connects by the system bus, or by systemd's own socket where no bus runs.
func (m Manager) call(ctx context.Context, limit time.Duration, do func(context.Context, *dbus.Conn) error) error {
	if err := m.Booted(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return fmt.Errorf("cannot connect to systemd: %w", err)
	}
	defer conn.Close()
	return do(ctx, conn)
}

// States returns the states of units by their names.
func (m Manager) States(ctx context.Context, units ...string) (map[string]State, error) {
	states := map[string]State{}
	return states, m.call(ctx, callTimeout, func(ctx context.Context, conn *dbus.Conn) error {
		for _, unit := range units {
			if _, known := states[unit]; known {
				continue
			}
			properties, err := conn.GetUnitPropertiesContext(ctx, unit)
			if err != nil {
				return fmt.Errorf("%s: %w", unit, err)
			}
			text := func(name string) string { s, _ := properties[name].(string); return s }
			states[unit] = State{text("Description"), text("ActiveState"), text("SubState"), text("UnitFileState")}
		}
		return nil
	})
}

// Run queues a job and waits for its result.
func (m Manager) Run(ctx context.Context, j Job) error {
	err := m.call(ctx, jobTimeout, func(ctx context.Context, conn *dbus.Conn) error {
		queue := map[string]func(context.Context, string, string, chan<- string) (int, error){
			"start": conn.StartUnitContext, "stop": conn.StopUnitContext, "restart": conn.RestartUnitContext, "reload": conn.ReloadOrRestartUnitContext,
		}[j.Verb]
		mode, ended := "replace", make(chan string, 1)
		if j.Final {
			mode = "replace-irreversibly"
		}
		if _, err := queue(ctx, j.Unit, mode, ended); err != nil || j.NoBlock {
			return err
		}
		select {
		case result := <-ended:
			if result != "done" {
				return fmt.Errorf("the systemd job ended with '%s': see 'journalctl -u %s'", result, j.Unit)
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err != nil {
		return fmt.Errorf("%s %s: %w", j.Verb, j.Unit, err)
	}
	return nil
}

// Enable sets whether a unit starts at boot.
func (m Manager) Enable(ctx context.Context, unit string, on bool) error {
	return m.call(ctx, callTimeout, func(ctx context.Context, conn *dbus.Conn) (err error) {
		if on {
			_, _, err = conn.EnableUnitFilesContext(ctx, []string{unit}, false, false)
		} else {
			_, err = conn.DisableUnitFilesContext(ctx, []string{unit}, false)
		}
		return err
	})
}

// Reload has systemd read all unit files again.
func (m Manager) Reload(ctx context.Context) error {
	return m.call(ctx, callTimeout, func(ctx context.Context, conn *dbus.Conn) error { return conn.ReloadContext(ctx) })
}
