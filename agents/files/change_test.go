package files

import (
	"errors"
	"strings"
	"testing"

	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/method"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// ofGuests are the rights of who may do everything with guests, and nothing else.
type ofGuests struct{}

func (ofGuests) Check(_ method.Caller, path string, _ ...string) error {
	if !strings.HasPrefix(path, "/vms") {
		return errors.New("no privilege on " + path)
	}
	return nil
}

func (r ofGuests) CheckAny(c method.Caller, path string, _ ...string) error { return r.Check(c, path) }

func TestASnapshotMakesNoContainerPrivileged(t *testing.T) {
	d := domain{Options{
		Methods: func() []method.Method {
			return []method.Method{{At: "PUT /nodes/{node}/lxc/{vmid}/config", Needs: method.On("/vms/{vmid}", "VM.Config.Options")}}
		},
		Authorizer: func(c *method.Call, g layout.Guest) privilege.Authorizer {
			return privilege.Authorizer{Call: c, Tree: pvefs.At(t.TempDir()), Kind: g.Kind, VMID: g.VMID}
		},
	}}
	before := "memory: 64\nunprivileged: 1\n"
	for section, allowed := range map[string]bool{before: true, "memory: 64\n": false, "memory: 64\nunprivileged: 0\n": false} {
		c := &method.Call{Caller: method.Caller{User: "joe@pve"}, Rights: ofGuests{}}
		if err := d.mayChange(c, layout.Guest{VMID: 101, Node: "n1", Kind: layout.LXC}, &before, before+"\n[old]\n"+section); (err == nil) != allowed {
			t.Errorf("a snapshot %q: %v", section, err)
		}
	}
}
