package methods

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
)

// Task makes the function of a method that has a task done, unless a check refuses. What
// is done names the task, and what the kind of guest adds.
func (d Domain) Task(what string, checks ...Check) func(context.Context, *method.Call) (any, error) {
	about := d.About
	if what == "stop" || what == "shutdown" {
		about = d.aboutRunning
	}
	return about(func(ctx context.Context, a *Asked) (any, error) {
		a.Task = guestkit.TaskType(d.Kind, what)
		if err := a.pass(ctx, what, checks); err != nil {
			return nil, err
		}
		if what == "clone" {
			return a.HandCreation(ctx, VMIDOf(a.Call, "newid"))
		}
		return a.Hand(ctx)
	})
}

// pass makes the checks of the kind, then others.
func (a *Asked) pass(ctx context.Context, what string, checks []Check) error {
	extra := a.Domain.Extras[what]
	if err := a.ForRoot(extra.Root); err != nil {
		return err
	}
	if extra.Check != nil {
		checks = append([]Check{extra.Check}, checks...)
	}
	for _, check := range checks {
		if err := check(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// ForRoot refuses parameters that somebody else than root has given.
func (a *Asked) ForRoot(names string) error {
	for name := range strings.FieldsSeq(names) {
		if value := a.Values[name]; value != "" && value != "0" && !a.Root() {
			return method.BadParameter(map[string]string{name: "Only root may use this option."})
		}
	}
	return nil
}

// Request is the task.
func (a *Asked) Request() task.Request {
	return task.Request{Type: a.Task, ID: fmt.Sprint(a.Guest.VMID), User: a.Caller.String(), Params: a.Params}
}

// asking is how a node is asked for the task. Its log is followed if the caller waits.
func (a *Asked) asking() task.Asking {
	asking := task.Asking{Tree: a.Domain.Tree, Node: a.By, Line: a.Line}
	if a.By == a.Domain.Node {
		asking.LogDir = a.Domain.Logs
	}
	return asking
}

// Finish has the task done.
func (a *Asked) Finish(ctx context.Context) error {
	if err := a.Domain.requireOnline(a.By); err != nil {
		return err
	}
	return a.asking().Do(ctx, a.Request())
}

// Hand has the task begun, and returns its UPID; or has it done, if the caller waits.
func (a *Asked) Hand(ctx context.Context) (any, error) {
	if err := a.Domain.requireOnline(a.By); err != nil {
		return nil, err
	}
	return a.asking().Answer(ctx, a.Request())
}

// Types of the tasks that leave a guest to HA.
const (
	StartByHA, StopByHA = "hastart", "hastop" // the second has a timeout in seconds
	MigrateByHA         = "hamigrate"         // to the target
)

// LeaveToHA has HA do what is wanted, if HA looks after the guest. Any node can tell HA
// so, also while the guest's own is gone. Nobody has HA ignore a lock.
func (a *Asked) LeaveToHA(task string, params map[string]string) error {
	if a.BypassHA || a.Bool("skiplock") {
		return nil
	}
	managed, err := a.Managed()
	if managed {
		a.Task, a.Params, a.By = task, params, a.Domain.Node
	}
	return err
}
