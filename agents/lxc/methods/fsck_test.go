package methods

import (
	"testing"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/guest/view"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

func TestOnlyRootChecksPathsAndReadOnlyVolumes(t *testing.T) {
	config, _ := guest.Parse(layout.LXC, 100, "rootfs: fast:vm-100-disk-0\nmp0: /dev/sdb,mp=/device\nmp1: fast:vm-100-disk-1,mp=/lent,ro=1\n")
	for device, isForAll := range map[string]bool{"": true, "mp0": false, "mp1": false} {
		for _, caller := range []method.Caller{method.Administrator, {User: "ann@pve"}} {
			call := &method.Call{Caller: caller, Rights: allButOn(""), Values: schema.Values{"device": device}}
			err := authorizeFsck(t.Context(), guests.Domain{Kind: layout.LXC}.For(call, view.Guest{Config: config}))
			if want := isForAll || caller.User != "ann@pve"; (err == nil) != want {
				t.Errorf("%s checks %q: got %v, want allowed: %t", caller.User, device, err, want)
			}
		}
	}
}
