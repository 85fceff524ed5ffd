package daemon

import (
	"context"
	"fmt"
	"strings"

	"etcpve/cfs/format/cephcluster"
)

func unit(d cephcluster.Daemon) string { return "ceph-" + d.Type + "@" + d.ID + ".service" }

func (m *Machine) systemctl(ctx context.Context, args ...string) error {
	_, err := m.Exec(ctx, append([]string{"systemctl"}, args...)...)
	return err
}

func (m *Machine) unitPhases(ctx context.Context, daemons []cephcluster.Daemon) ([]phase, error) {
	argv := []string{"systemctl", "show", "--property=ActiveState", "--value"}
	for _, d := range daemons {
		argv = append(argv, unit(d))
	}
	output, err := m.Exec(ctx, argv...)
	if err != nil {
		return nil, err
	}
	states := strings.Fields(string(output))
	if len(states) != len(daemons) {
		return nil, fmt.Errorf("systemctl show: got %d states for %d units", len(states), len(daemons))
	}
	phases := make([]phase, len(states))
	for i, s := range states {
		switch {
		case s == "active" || s == "reloading":
			phases[i] = running
		case s == "activating" || s == "deactivating":
			phases[i] = changing
		case s == "inactive" && m.wasSeen(daemons[i]): // systemd forgets that an inactive unit has run
			phases[i] = ended
		}
	}
	return phases, nil
}

func (m *Machine) startUnit(ctx context.Context, d cephcluster.Daemon) error {
	// Ceph's units allow only a few starts in 30 minutes; MaxStarts limits those of the agent. The command fails for a unit that is not loaded.
	_ = m.systemctl(ctx, "reset-failed", unit(d))
	// The directory of an OSD on LVM is empty at boot, and ceph-volume starts the unit once it has filled it.
	if d.Type != cephcluster.OSDDaemon || m.isOnFile(d) {
		if err := m.systemctl(ctx, "enable", unit(d)); err != nil {
			return err
		}
	}
	return m.systemctl(ctx, "start", unit(d))
}
