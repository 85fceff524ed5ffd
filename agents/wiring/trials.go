package wiring

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"

	"etcpve/agents/backup"
	"etcpve/agents/backup/trial"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/create"
	cttrial "etcpve/agents/lxc/trial"
	vmtrial "etcpve/agents/qemu/trial"
	"etcpve/agents/qemu/verbs"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// trials are those of backups of this node.
func (p env) trials() trial.Trials {
	pmxcfs, _ := host.Own("pmxcfs") // its start says that it is missing
	return trial.Trials{Tree: p.Tree, Pmxcfs: pmxcfs, Dir: filepath.Join(filepath.Dir(p.guestRun()), "pve-trial"), Node: func(dir string) (trial.Node, error) {
		apart := env{Tree: pvefs.At(filepath.Join(dir, "pve")), Node: p.Node, Run: filepath.Join(dir, "run"), noKVM: p.noKVM, sealed: true}
		return apart.trialNode()
	}}
}

// tried is where the outcomes of trials are kept.
func (p env) tried() backup.Tried {
	if p.Run == "" {
		return backup.DefaultTried
	}
	return backup.Tried(filepath.Join(p.Run, "tried"))
}

// trialNode is this place with the agents that guests need, and no others.
func (p env) trialNode() (n trial.Node, err error) {
	log := slog.New(slog.DiscardHandler) // what concerns the guest is in the log of its task, and in its status
	vm, ct := vms{p, log}.node(), containers{p, log}.node()
	n = trial.Node{Tree: p.Tree, Name: p.Node, Logs: p.taskLogs(), Passage: p.Run, Guests: p.kinds(log), Trials: map[layout.Kind]trial.Kind{
		layout.QEMU: {Restore: verbs.Restore, Seal: vmtrial.Seal, Sign: func(ctx context.Context, vmid uint32) (string, error) {
			return (&vmtrial.Watch{At: vm, VMID: vmid}).Sign(ctx)
		}},
		layout.LXC: {Restore: create.Restore, Seal: cttrial.Seal, Sign: func(ctx context.Context, vmid uint32) (string, error) {
			return cttrial.Sign(ctx, ct, vmid)
		}},
	}}
	tasks, err := n.Guests.Tasks(p.Tree, p.Node)
	if err != nil {
		return n, err
	}
	o := task.Options{Tree: p.Tree, Node: p.Node, LogDir: p.taskLogs(), Handlers: tasks.Handlers, Repairs: tasks.Repairs, Log: log}
	p.makesContainers(&o)
	worker, err := task.New(o)
	if err != nil {
		return n, err
	}
	all := []agent{worker}
	for _, name := range n.Guests.Names() {
		a, err := n.Guests[name].Agent()
		if err != nil {
			return n, err
		}
		all = append(all, a)
	}
	n.Run = func(ctx context.Context) (err error) {
		ended := make(chan error, len(all))
		for _, a := range all {
			go func() { ended <- a.Run(ctx) }()
		}
		for range all {
			err = errors.Join(err, <-ended)
		}
		return err
	}
	return n, nil
}
