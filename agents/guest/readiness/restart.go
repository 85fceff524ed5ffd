package readiness

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/tracker"
	"etcpve/agents/kit/guests/inventory"
	"etcpve/cfs/format/guest"
)

// A DeviceFinder is a driver whose guests can use devices of the node; see Checker.Devices.
type DeviceFinder interface {
	MissingDevices(s *guest.Section) map[string]error
}

// A SettingsChecker is a driver that knows settings which a file may have, and with which its guests cannot start.
type SettingsChecker interface {
	CheckSettings(s *guest.Section) error
}

// WhyNoRestart returns what the next start of a task's running guest would lack, or "". It looks for itself,
// because the status of a running guest does not follow the files on its storages.
func WhyNoRestart(ctx context.Context, j job.Job) (string, error) {
	file, err := j.Load(ctx, j.VMID)
	if err != nil {
		return "", err
	}
	record, err := inventory.Load(j.Tree, j.VMID)
	if err != nil {
		return "", err
	}
	if err := file.StartError(); err != nil {
		return err.Error(), nil
	}
	c, config, f := &Checker{Catalog: j.Catalog}, guestkit.AsStarted(file), Findings{}
	if checker, ok := j.Guest.(SettingsChecker); ok {
		if err := checker.CheckSettings(config.Main); err != nil {
			return err.Error(), nil
		}
	}
	if finder, ok := j.Guest.(DeviceFinder); ok {
		c.Devices = finder.MissingDevices
	}
	if len(tracker.Requests(file)) > 0 { // a failure without them is that of a resize
		checkRequests(Files{Config: file, Record: record}, true, false, &f)
	}
	c.checkVolumes(ctx, config, nil, &f)
	c.checkHost(ctx, config, &f)
	var reasons []string
	for _, p := range f.pending {
		reasons = append(reasons, p.Reason)
	}
	return strings.Join(reasons, "; "), nil
}

// CheckReboot refuses the reboot of a guest that would stay off.
func CheckReboot(ctx context.Context, j job.Job) error {
	why, err := WhyNoRestart(ctx, j)
	if why != "" {
		return fmt.Errorf("%s is not rebooted, because it would not start again: %s", j.Name(), why)
	}
	return err
}
