package job

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"etcpve/agents/guest"
	"etcpve/agents/kit/task"
)

// RefuseRunning fails for a guest that runs already.
func (j Job) RefuseRunning(ctx context.Context) error {
	running, err := j.Running(ctx, j.VMID)
	if err == nil && running {
		err = fmt.Errorf("%s already running", j.Name())
	}
	return err
}

// overruleWait is how long overruled tasks may take to end.
const overruleWait = 10 * time.Second

// OverruleShutdown aborts the shutdown tasks of the guest if the task has overrule-shutdown.
func (j Job) OverruleShutdown(ctx context.Context) error {
	if !j.Truth("overrule-shutdown") {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, overruleWait)
	defer cancel()
	n, err := task.StopAll(ctx, j.Tree, j.Node, guest.TaskType(j.Kind, "shutdown"), strconv.FormatUint(uint64(j.VMID), 10))
	if n > 0 {
		j.Log.Printf("stopped %d task(s) that waited for the %s to shut down", n, guest.Noun(j.Kind))
	}
	return err
}
