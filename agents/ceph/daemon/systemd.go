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

func (m *Machine) activeUnits(ctx context.Context, daemons []cephcluster.Daemon) ([]bool, error) {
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
	active := make([]bool, len(states))
	for i, s := range states {
		active[i] = s == "active" || s == "reloading"
	}
	return active, nil
}

func (m *Machine) startUnit(ctx context.Context, d cephcluster.Daemon) error {
	// Ceph's units allow only a few starts in 30 minutes. The command fails for a unit that is not loaded.
	_ = m.systemctl(ctx, "reset-failed", unit(d))
	// The directory of an OSD on LVM is empty at boot, and ceph-volume starts the unit once it has filled it.
	if d.Type != cephcluster.OSDDaemon || m.isOnFile(d) {
		if err := m.systemctl(ctx, "enable", unit(d)); err != nil {
			return err
		}
	}
	return m.systemctl(ctx, "start", unit(d))
}
