package wiring

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/guest/verbs"
	ha "etcpve/agents/ha/node"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// taskCommand runs one task, whose UPID it reads from standard input.
const taskCommand = "run-task"

// longTasks are the types of task that get a process of their own.
var longTasks = strings.Fields(`vzdump vzverify qmrestore vzrestore qmclone vzclone qmigrate qmtunnel vzmigrate vztunnel
	qmmove move_volume imgcopy imgreceive qmprovision vzprovision vzimage vzupdate vzfsck
	qmclonesend qmclonereceive vzclonesend vzclonereceive
	startall stopall suspendall migrateall bulkstartall bulkstopall bulksuspendall bulkmigrateall`)

// isLongTask also knows the tasks that only some parameters make long.
func isLongTask(r task.Request) bool {
	for key, value := range r.Params {
		if key == "archive" || strings.Contains(value, "import-from=") {
			return true
		}
	}
	return slices.Contains(longTasks, r.Type)
}

// isLinkedClone reports whether a request is for a linked clone of a VM on this node. Starting a process
// for it would take a sixth of its CPU time.
func (p env) isLinkedClone(r task.Request) bool {
	vmid, ok := layout.ParseVMID(r.ID)
	if !ok || r.Type != "qmclone" || schema.IsTrue(r.Params["full"], false) || r.Params["target"]+r.Params["storage"]+r.Params["format"]+r.Params["snapname"] != "" {
		return false
	}
	c, _, err := view.Of(p.Tree).Guest(layout.Guest{VMID: vmid, Node: p.Node, Kind: layout.QEMU})
	return err == nil && c.Main.Bool(layout.QEMU, "template") && verbs.Linkable(p.catalog(), layout.QEMU, c.Main, "") == nil
}

// minTaskMemory is the least default limit of a task, in bytes.
const minTaskMemory = 2 << 30

// taskWorkers says how long tasks get their processes.
func (p env) taskWorkers() task.Workers {
	if p.program == "" {
		return task.Workers{}
	}
	limit := uint64(p.taskMemory) << 20
	if limit == 0 {
		// More than the kernel's limit of dirty pages, which are charged to the task that writes them.
		memory, _ := host.Proc.Memory()
		limit = max(memory.Total/4, minTaskMemory)
	}
	return task.Workers{Argv: p.command(taskCommand), Dir: filepath.Join(p.ownRun(), "workers"), IsLong: isLongTask, IsQuick: p.isLinkedClone, MemoryLimit: limit, Hung: storage.Hung,
		NodeGoesDown: func(ctx context.Context) bool { return ha.NodeGoesDown(ctx, p.haRun()) }}
}

// runTask is the process of a long task, and returns its exit code.
func runTask(ctx context.Context, p env) int {
	log := p.logger()
	name, err := io.ReadAll(os.Stdin)
	var a *task.Agent
	if err == nil {
		p.Tree = p.Tree.Waiting(ctx, pvefs.RestartTimeout) // this process has no loop that must not wait
		a, err = p.taskAgent(p.Tree, log)
	}
	if err == nil {
		err = a.Work(ctx, string(name))
	}
	if err != nil {
		log.Error("task process ended", "upid", string(name), "err", err)
		return 1
	}
	return 0
}
