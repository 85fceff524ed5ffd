package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/fence"
	"etcpve/agents/ha/lrm"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
)

const (
	switchPoll = time.Second
	// slowStop is the time after which a stop logs what it waits for.
	slowStop = 30 * time.Second
)

// A Switch stops and starts the LRM or the CRM of a node inside the running HA process. The units
// pve-ha-lrm and pve-ha-crm call it. A stop is a file in the run directory, so it outlasts restarts of
// that process, but no reboot.
type Switch struct {
	RunDir  string // as in the Options
	Manager fence.Name
	Log     *slog.Logger
}

// managerNames are the words for the managers in the names of units and files.
var managerNames = map[fence.Name]string{fence.LRM: "lrm", fence.CRM: "crm"}

func (o Options) stopFile(manager fence.Name) string {
	return filepath.Join(o.RunDir, managerNames[manager]+".stopped")
}

func (o Options) hasStopFile(manager fence.Name) bool {
	_, err := os.Stat(o.stopFile(manager))
	return err == nil
}

func (o Options) isArmed(manager fence.Name) bool {
	_, _, isArmed := o.ledger().Recall(string(manager))
	return isArmed
}

func (s Switch) options() Options { return Options{RunDir: cmp.Or(s.RunDir, DefaultRun)} }

// Start lets the manager work again.
func (s Switch) Start() error { return os.RemoveAll(s.options().stopFile(s.Manager)) }

// Stop stops the manager, and returns when it has released the watchdog. That has no time limit, because
// systemctl reports success however a stop command ends. Stop does nothing as a part of a restart of its
// unit, and does not hold up a later start or the node's shutdown.
func (s Switch) Stop(ctx context.Context) error { return s.stop(ctx, host.System{}) }

func (s Switch) stop(ctx context.Context, system system) error {
	o := s.options()
	if s.isSuperseded(listJobs(ctx, system)) {
		return nil
	}
	if err := os.MkdirAll(o.RunDir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(o.stopFile(s.Manager), nil, 0o644); err != nil {
		return err
	}
	slow := time.AfterFunc(slowStop, func() {
		s.Log.Warn("the watchdog is still armed: freezing the HA guests needs quorum and a master, and waits for their migrations; see 'ha-manager status'")
	})
	defer slow.Stop()
	for o.isArmed(s.Manager) && !s.isSuperseded(listJobs(ctx, system)) {
		if err := wait.Sleep(ctx, switchPoll); err != nil {
			return err
		}
	}
	return nil
}

// isSuperseded reports whether systemd is going to start the unit again, or to take the node down.
func (s Switch) isSuperseded(queued jobs) bool {
	job := queued["pve-ha-"+managerNames[s.Manager]+".service"]
	return job == "restart" || job == "start" || queued.reason() != lrm.Restart
}

// isStopped reports whether an operator has stopped a manager. A stopped CRM works again while the node's
// LRM waits for a master to let it stop or end, since all other CRMs may be stopped too.
func (a *Agent) isStopped(manager fence.Name) bool {
	if !a.hasStopFile(manager) {
		return false
	}
	isLRMLeaving := a.lrm.isAsked() || a.hasStopFile(fence.LRM)
	return manager == fence.LRM || !isLRMLeaving || !a.isArmed(fence.LRM)
}

var errStopped = errors.New("the service was stopped by hand")

// A stoppableWatchdog does not stay open for a manager that has yet to notice its stop. It looks for
// the stop after the ledger has the opening, and a Switch reads the ledger after it has written
// the stop, so one of them sees the other.
type stoppableWatchdog struct {
	ha.Watchdog
	isStopped func() bool
}

func (w stoppableWatchdog) Open() error {
	if err := w.Watchdog.Open(); err != nil {
		return err
	}
	if w.isStopped() {
		w.Close()
		return errStopped
	}
	return nil
}
