package main

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"etcpve/cfs/consensus/voters"
)

// systemdTimeout is how long systemd may take to report its state.
const systemdTimeout = 2 * time.Second

// announceStop lets another node take over this node's vote if the machine shuts down.
func (d *daemon) announceStop(ctx context.Context) {
	if !d.cluster.CanMoveVotes() {
		return
	}
	if err := d.cluster.AnnounceStop(ctx, stopReason(ctx)); err != nil {
		d.log.Warn("the leader has not confirmed that this node may stop; stopping anyway", "err", err)
	}
}

// stopReason asks systemd. Without an answer the machine is assumed to go on.
func stopReason(ctx context.Context) voters.Stop {
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // fails in each state but "running"
	if strings.TrimSpace(string(state)) == "stopping" {
		return voters.MachineShutsDown
	}
	return voters.DaemonStops
}
