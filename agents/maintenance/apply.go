package maintenance

import (
	"context"
	"fmt"
	"reflect"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/power"
	hafiles "etcpve/agents/ha/files"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/maintenance/plan"
	"etcpve/cfs/format/maintenance"
	"etcpve/cfs/format/report"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// The commands of HA's manager for a node's maintenance mode.
const (
	enableHA    = "enable-node-maintenance "
	evacuateVMs = "evacuate-vms "
	disableHA   = "disable-node-maintenance "
)

// Apply saves the record before it acts, so that after a crash the node still knows what it owes.
func (a *Agent) Apply(ctx context.Context, _ string, action *plan.Action) error {
	if action.Verb == plan.ForgetNode {
		return maintenance.ForgetNode(ctx, a.Tree, action.Target)
	}
	if action.Verb == plan.DisableHA { // a debt is paid before it is forgotten
		if err := (hafiles.Tree{Root: a.Tree}).Queue(ctx, disableHA+a.Node); err != nil {
			return err
		}
	}
	isCurrent := false
	err := a.editRecord(ctx, a.Node, func(r *maintenance.Record) {
		if isCurrent = reflect.DeepEqual(*r, action.Old); isCurrent {
			*r = action.New
		}
	})
	if err != nil || !isCurrent { // a command has changed the record, and the loop plans again
		return err
	}
	upid, refusal := a.perform(ctx, action)
	if upid == "" && (refusal == nil || ctx.Err() != nil || action.Verb == plan.Balance) {
		return refusal
	}
	return a.editRecord(context.WithoutCancel(ctx), a.Node, func(r *maintenance.Record) {
		if refusal == nil {
			r.Task = &maintenance.Task{UPID: upid, Verb: string(action.Verb), VMID: action.Guest.VMID, Text: action.Text, Process: report.OwnProcess().Value}
			return
		}
		r.Fail(action.Text+": "+refusal.Error(), action.Request)
		if r.Update != nil {
			r.Update.BootID = ""
		}
	})
}

// editRecord changes the record of a node by compare-and-swap.
func (o Options) editRecord(ctx context.Context, node string, change func(*maintenance.Record)) error {
	return o.Tree.Edit(ctx, maintenance.RecordPath(node), func(text string) (string, error) {
		r, err := maintenance.RecordFile(node).Parse([]byte(text))
		change(&r)
		return string(r.Encode()), err
	})
}

// perform asks for the effect of an action. It returns the UPID if that is a task.
func (a *Agent) perform(ctx context.Context, action *plan.Action) (upid string, err error) {
	post := func(path string, values schema.Values) (string, error) {
		answer, err := a.call(ctx, "POST", path, values)
		upid, _ := answer.(string)
		return upid, err
	}
	hand := func(taskType, flag string) (string, error) {
		return task.Asking{Tree: a.Tree, Node: a.Node}.Hand(ctx, task.Request{Type: taskType, Params: map[string]string{flag: "1"}})
	}
	switch g := action.Guest; action.Verb {
	case plan.EnableHA:
		return "", hafiles.Tree{Root: a.Tree}.Queue(ctx, enableHA+a.Node)
	case plan.EvacuateVMs:
		return "", hafiles.Tree{Root: a.Tree}.Queue(ctx, evacuateVMs+a.Node)
	case plan.Reboot:
		return post("/nodes/"+a.Node+"/status", schema.Values{"command": "reboot"})
	case plan.Refresh:
		return hand("aptupdate", "complete")
	case plan.Upgrade:
		return hand("aptupgrade", "unattended")
	case plan.ShutDown:
		return post(pathOf(g.Guest)+"/status/shutdown", schema.Values{"forceStop": "1", "timeout": fmt.Sprint(int(g.ShutdownTimeout.Seconds()))})
	case plan.Start:
		return post(pathOf(g.Guest)+"/status/start", nil)
	case plan.StartPaused:
		return "", power.Write(a.Tree, g.VMID, power.Paused)
	case plan.Migrate, plan.Balance:
		return post(pathOf(g.Guest)+"/migrate", migrationOf(g, action.Target))
	}
	return "", nil
}

func migrationOf(g plan.Guest, target string) schema.Values {
	if g.Kind == layout.LXC {
		return schema.Values{"target": target, "restart": "1"}
	}
	return guestkit.LiveMigration(target)
}

// pathOf returns the place of a guest in the API.
func pathOf(g layout.Guest) string { return fmt.Sprintf("/nodes/%s/%s/%d", g.Node, g.Kind, g.VMID) }

// call uses a method as root. A task is only begun.
func (o Options) call(ctx context.Context, verb, path string, values schema.Values) (any, error) {
	return o.Use(ctx, verb, path, &method.Call{Caller: method.Administrator, Rights: method.All{}, Values: values})
}
