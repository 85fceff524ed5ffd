package wiring

import (
	"context"
	"fmt"
	"os"

	"etcpve/agents/ha/fence"
	ha "etcpve/agents/ha/node"
)

// haSwitchCommand is what the units pve-ha-lrm and pve-ha-crm run.
const haSwitchCommand = "ha-switch"

// haSwitch runs that command, and returns the exit code.
func haSwitch(ctx context.Context, p env, args []string) int {
	managers := map[string]fence.Name{"lrm": fence.LRM, "crm": fence.CRM}
	if len(args) != 2 || managers[args[1]] == "" || args[0] != "start" && args[0] != "stop" {
		fmt.Fprintln(os.Stderr, "usage: pveagent ha-switch start|stop lrm|crm")
		return 2
	}
	s := ha.Switch{RunDir: p.haRun(), Manager: managers[args[1]], Log: p.logger()}
	var err error
	if args[0] == "start" {
		err = s.Start()
	} else {
		err = s.Stop(ctx)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "pveagent %s: %v\n", haSwitchCommand, err)
		return 1
	}
	return 0
}
