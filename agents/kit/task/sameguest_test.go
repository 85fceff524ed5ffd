package task

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/inventoryfile"
)

func (o *operator) createGuest(vmid uint32, id string) {
	for path, content := range map[string]string{
		fmt.Sprintf("nodes/n1/qemu-server/%d.conf", vmid): "memory: 32\n",
		inventoryfile.Path(vmid):                          `{"identity":{"guest":"` + id + `"}}`,
	} {
		path = o.agent.Tree.Path(path)
		o.must(os.MkdirAll(filepath.Dir(path), 0o755))
		o.must(os.WriteFile(path, []byte(content), 0o600))
	}
}

func TestARequestThatHasRunDoesNotApplyToAnotherGuest(t *testing.T) {
	o := newOperator(t)
	o.createGuest(100, "first")
	o.save(0, "grow", grow)
	o.save(time.Hour, "grow", grow)
	o.wantRan("resize+1M resize+1M")

	o.createGuest(100, "second")
	o.save(time.Hour, "grow", grow)
	o.wantRan("resize+1M resize+1M")
	if f, _ := o.look("grow"); !strings.Contains(f.Status, "earlier guest with the VMID 100") {
		t.Errorf("the status is %q, want the earlier guest as the reason", f.Status)
	}
	o.save(0, "grow", grow+"run: 2\n")
	o.wantRan("resize+1M resize+1M resize+1M")
}

// onePath grants everything on one path.
type onePath string

func (p onePath) Check(_ method.Caller, path string, _ ...string) error {
	if path != string(p) {
		return fmt.Errorf("no privileges on %s", path)
	}
	return nil
}

func (p onePath) CheckAny(c method.Caller, path string, _ ...string) error { return p.Check(c, path) }

func TestAWaitingRequestNeedsItsPrivilegesWhenItRuns(t *testing.T) {
	for later, want := range map[onePath]string{"/vms/100": "qmstop", "/vms/101": ""} {
		o := newOperator(t)
		c := &method.Call{Caller: method.Caller{User: "joe@pve"}, Rights: onePath("/vms/100"), Values: map[string]string{"vmid": "100"}, Granted: &method.Granted{}}
		o.must(c.May(method.On("/vms/{vmid}", "VM.PowerMgmt")[0]))
		_, err := Asking{Tree: o.agent.Tree, Node: "n1"}.drop(AskedBy(t.Context(), c), Request{Type: "qmstop", ID: "100", User: "joe@pve"})
		o.must(err)
		o.agent.Rights = func(method.Caller) (method.Rights, error) { return later, nil }
		o.settle()
		o.wantRan(want)
		all, err := Recent(o.agent.Tree, "n1")
		if o.must(err); len(all) != 1 || strings.Contains(all[0].Status, "joe@pve may no longer run this task") != (want == "") {
			t.Errorf("with privileges on %s, the tasks are %+v", later, all)
		}
	}
}
