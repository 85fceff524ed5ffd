package wiring

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"etcpve/agents/guest/rehearsal"
	"etcpve/agents/lxc"
	"etcpve/agents/qemu"
	"etcpve/cfs/format/startcheck"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// checkStarts answers 'pvecm check'; see startcheck.Command.
func checkStarts(ctx context.Context, args []string) int {
	if len(args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: pveagent", startcheck.Command, "TREE QEMU_VERSION")
		return 2
	}
	storages := env{Tree: pvefs.At(args[0])}.catalog()
	starts := map[layout.Kind]rehearsal.Start{layout.QEMU: qemu.NewRehearsal(storages, args[1]).Start, layout.LXC: lxc.Rehearsal(storages)}
	verdicts, err := rehearsal.All(ctx, view.Of(storages.Tree), starts)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(verdicts)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}
