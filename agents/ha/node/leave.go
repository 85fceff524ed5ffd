package node

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"etcpve/agents/ha/lrm"
	"etcpve/agents/kit/host"
)

// leaveFile, in the run directory, says why the node is left where no systemd
// runs: reboot or shutdown.
const leaveFile = "leave"

// jobTimeout is how long systemd may take to list its jobs.
const jobTimeout = 5 * time.Second

// targets are the jobs by which systemd takes a node down. A reboot stops at
// shutdown.target too, which is why they have an order.
var targets = []struct {
	unit string
	why  lrm.Leave
}{
	{"reboot.target", lrm.Reboot}, {"kexec.target", lrm.Reboot}, {"soft-reboot.target", lrm.Reboot},
	{"poweroff.target", lrm.Shutdown}, {"halt.target", lrm.Shutdown}, {"shutdown.target", lrm.Shutdown},
}

// A system runs commands.
type system interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// NodeGoesDown reports whether the node is being shut down or rebooted. RunDir is that of the Options.
func NodeGoesDown(ctx context.Context, runDir string) bool {
	a := Agent{Options: Options{RunDir: cmp.Or(runDir, DefaultRun)}}
	return a.reason(ctx, host.System{}) != lrm.Restart
}

// NodePowersOff reports whether the node is being shut down, and not rebooted.
func NodePowersOff(ctx context.Context, runDir string) bool {
	a := Agent{Options: Options{RunDir: cmp.Or(runDir, DefaultRun)}}
	return a.reason(ctx, host.System{}) == lrm.Shutdown
}

// reason tells why the agent is asked to end: with the node, or alone.
func (a *Agent) reason(ctx context.Context, s system) lrm.Leave {
	if text, err := os.ReadFile(filepath.Join(a.RunDir, leaveFile)); err == nil {
		switch why := lrm.Leave(strings.TrimSpace(string(text))); why {
		case lrm.Reboot, lrm.Shutdown:
			return why
		}
	}
	return listJobs(ctx, s).reason()
}

// jobs are the types of systemd's queued jobs, such as start or restart, by unit.
type jobs map[string]string

// listJobs returns no jobs on a machine without systemd.
func listJobs(ctx context.Context, s system) jobs {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	out, err := s.Run(ctx, host.Command{Argv: []string{"systemctl", "list-jobs", "--full", "--no-legend", "--plain"}})
	if err != nil {
		return nil
	}
	all := jobs{}
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); len(words) >= 3 && words[2] != "nop" { // a unit can have that one beside its job
			all[words[1]] = words[2]
		}
	}
	return all
}

func (j jobs) reason() lrm.Leave {
	for _, t := range targets {
		if j[t.unit] == "start" {
			return t.why
		}
	}
	return lrm.Restart
}
