// Package qemu runs the VM agent, which starts, pauses and stops the node's VMs according to
// power/VMID, with the hardware in nodes/NODE/qemu-server/VMID.conf.
//
// It manages the QEMU processes and their pid files, sockets and records. A record holds the
// settings that a VM was started with or got by hot-plug, so a restarted agent finds its VMs and
// their pending changes. The agent writes power/VMID only after a guest shut itself down or the node
// booted, and a configuration only to apply its [PENDING] section at a start.
//
// A crashed VM is not restarted automatically: power/VMID stays running, the status is crashed, and
// the next write to either file starts it. A running VM without a power file is left alone.
package qemu

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"etcpve/agents/guest/conf"
	"etcpve/agents/guest/edit"
	"etcpve/agents/guest/holder/keeper"
	"etcpve/agents/guest/nextstart"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/power/tasklist"
	"etcpve/agents/guest/readiness"
	"etcpve/agents/guest/ready"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/pcilayout"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/network/sdn/guestport"
	"etcpve/agents/qemu/live/bitmaps"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/live/hotplug/apply"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/cgroup"
	"etcpve/agents/qemu/prepare/probe"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Volumes finds the image behind a volume ID or an absolute path.
type Volumes interface {
	Resolve(ctx context.Context, id string) (cmdline.Volume, error)
	// Device is Resolve for a program that prefers a file or a device.
	Device(ctx context.Context, id string) (cmdline.Volume, error)
	// Use begins a step, after which the node lets go of the volumes that the VM has no more.
	Use(ctx context.Context, has func() []string) (_ context.Context, end func() error)
	// UnlessFull runs a write to a volume, and ends it if it waits for a full storage.
	UnlessFull(ctx context.Context, id string, write func(context.Context) error) error
}

// Options say where and for whom an agent works. Tree, Node and Log are required.
type Options struct {
	Tree   pvefs.Tree // where the cluster file system is mounted
	Node   string     // the local node
	RunDir string     // for sockets, pid files and records; default /run/qemu-server
	Locks  string     // for the node's guest locks; default /var/lock/qemu-server
	Binary string     // QEMU; default qemu-system-x86_64
	Slice  string     // the control group of the VMs; default qemu.slice
	BootID string     // of the node; default the kernel's

	// NoKVM keeps every guest off KVM without probing it.
	NoKVM bool

	// Sealed keeps guests from reaching anything outside of them.
	Sealed bool

	// Firmware is the directory of the UEFI builds; by default, firmware.Installed chooses it.
	Firmware string

	Boot    *power.Boot           // of all kinds of guest; default that of VMs alone
	Volumes Volumes               // of the storages
	Storage func(id string) error // why volumes cannot be made there; nil does not ask
	Free    Freer                 // of states that were resumed; nil keeps them
	Ports   apply.Ports           // default: those of the node
	Log     *slog.Logger

	Bitmaps   bitmaps.Keeper     // of stopped VMs
	TaskList  *tasklist.Recorder // lists what power files have caused; may be nil
	Readiness *readiness.Checker // finds what a start would miss; nil does not look

	Admission conf.Admission // is asked before each start; default none
}

// An Agent runs the VMs of one node.
type Agent struct {
	Options

	loop         func() *reconcile.Loop
	keeper       *keeper.Keeper
	failedStarts power.FailedStarts
	probes       ready.Monitor
	prober       *probe.Prober
	system       host.System
	events       chan string
	boot         *power.Boot

	mu     sync.Mutex // guards guests and facts
	guests map[uint32]*connection
	facts  map[string]cmdline.Host // by QEMU
	wg     sync.WaitGroup          // of event readers
}

func (o Options) withDefaults() Options {
	defaultTo(&o.RunDir, defaultRun)
	defaultTo(&o.Locks, "/var/lock/qemu-server")
	defaultTo(&o.Binary, "qemu-system-x86_64")
	defaultTo(&o.Slice, cgroup.Slice)
	return o
}

// New prepares an agent.
func New(o Options) (*Agent, error) {
	o = o.withDefaults()
	if o.BootID == "" {
		id, err := host.Proc.BootID()
		if err != nil {
			return nil, fmt.Errorf("qemu: %w", err)
		}
		o.BootID = id
	}
	for _, dir := range []string{o.RunDir, o.Locks} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("qemu: %w", err)
		}
	}
	if o.Ports == nil {
		o.Ports = guestport.New(o.Tree, o.Node)
	}
	a := &Agent{
		Options: o,
		prober:  probe.New(o.Binary, o.BootID),
		events:  make(chan string),
		boot:    o.Boot,
		guests:  map[uint32]*connection{},
		facts:   map[string]cmdline.Host{},
	}
	if a.boot == nil {
		a.boot = &power.Boot{Tree: o.Tree, Node: o.Node, Kind: layout.QEMU, Kinds: []layout.Kind{layout.QEMU}, File: filepath.Join(o.RunDir, "boot-id"), Began: now(), Log: o.Log}
	}
	a.boot.ID = o.BootID
	a.loop, a.keeper = sync.OnceValue(a.newLoop), keeper.New(a.locking(), held{a}, o.Log)
	return a, nil
}

// defaultRun is where PVE's tools look, too.
const defaultRun = "/run/qemu-server"

func defaultTo(field *string, value string) {
	if *field == "" {
		*field = value
	}
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

func (a *Agent) newLoop() *reconcile.Loop {
	return reconcile.NewLoop(a, reconcile.Options{
		Name: "qemu", Tree: a.Tree, Node: a.Node, Events: a.events, Keys: a.running, Log: a.Log, Companion: a.keeper.Loop(), MaxRounds: keeper.MaxRounds,
		Watches: []reconcile.Watch{a.files().Watch(), a.files().HolderWatch(func(vmid uint32) bool { _, known, err := a.records().Load(vmid); return known || err != nil })},
	})
}

// Run works until ctx ends. The VMs go on without it.
func (a *Agent) Run(ctx context.Context) error {
	if err := a.Bitmaps.Backups.NoteBoot(); err != nil {
		a.Log.Warn("cannot keep dirty bitmaps, so backups read the whole disks of a VM that was stopped", "err", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var aside sync.WaitGroup
	aside.Go(func() { a.boot.Run(ctx, func(vmid uint32) error { return a.wake(ctx, vmid) }) })
	aside.Go(func() { a.boot.Follow(ctx, func(vmid uint32) error { return a.wake(ctx, vmid) }) })
	aside.Go(func() { a.probes.Run(ctx, a.pingGuestAgent, func(vmid uint32) error { return a.wake(ctx, vmid) }) })
	aside.Go(func() { a.meter().Run(ctx) })
	if !a.NoKVM {
		aside.Go(func() { a.prober.Watch(ctx) })
	}
	aside.Go(func() { a.keeper.Run(ctx) })
	err := a.Loop().Run(ctx)
	cancel()
	aside.Wait()
	a.Close()
	return err
}

// Close lets go of all VMs and waits for the readers of their events.
func (a *Agent) Close() {
	a.mu.Lock()
	guests := a.guests
	a.guests = map[uint32]*connection{}
	a.mu.Unlock()
	for _, g := range guests {
		g.disconnect()
	}
	a.wg.Wait()
}

// wake has a VM looked at.
func (a *Agent) wake(ctx context.Context, vmid uint32) error {
	select {
	case a.events <- strconv.FormatUint(uint64(vmid), 10):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a *Agent) confDir() string { return "nodes/" + a.Node + "/" + layout.QEMU.Dir() }

// files are the configurations of the node's VMs, for an agent that has the lock of
// the VM already and tries again by itself where the tree is away.
func (a *Agent) files() conf.Files {
	return conf.Files{Tree: a.Tree, Node: a.Node, Kind: layout.QEMU}
}

// locking is files with the node's locks of guests, for callers that hold none.
func (a *Agent) locking() conf.Files {
	files := a.files()
	files.Locks, files.Admission = a.Locks, a.Admission
	return files
}

func (a *Agent) confPath(vmid uint32) string { return a.files().Path(vmid) }

// running names the VMs that have a record here, configured or not.
func (a *Agent) running(context.Context) (keys []string, err error) {
	vmids, err := a.records().VMIDs()
	for _, vmid := range vmids {
		keys = append(keys, fmt.Sprint(vmid))
	}
	return keys, err
}

// vmidOf reads a key, which is a VMID.
func vmidOf(key string) (uint32, error) {
	vmid, ok := layout.ParseVMID(key)
	if !ok {
		return 0, fmt.Errorf("vm %s: not a VMID", key)
	}
	return vmid, nil
}

// Report says what a VM does and what of its configuration waits.
func (a *Agent) Report(key string, d Desired, o State, err error) reconcile.Report {
	r := reconcile.Report{Path: a.confPath(d.VMID), Content: d.Text}
	if d.VMID == 0 {
		return reconcile.Report{}
	}
	r.Lines = append(r.Lines, reconcile.Line{Key: "guest", Value: o.word()})
	warnings := o.Record.Warnings
	if o.alive() && !o.Record.IsStartable() {
		warnings = o.Record.AllWarnings()
		r.Lines = append(r.Lines, reconcile.Line{Key: "pid", Value: strconv.Itoa(o.Record.Process.PID)},
			reconcile.Line{Key: "accel", Value: o.Record.Accel}, reconcile.Line{Key: "confinement", Value: confinementOf(o.Record)})
	}
	if o.HasLegacyLayout {
		r.Lines = append(r.Lines, reconcile.Line{Key: pcilayout.Key, Value: pcilayout.Legacy})
	}
	if o.Record.Crash != "" {
		r.Lines = append(r.Lines, reconcile.Line{Key: "reason", Value: o.Record.Crash})
	}
	for _, w := range slices.Concat(d.Problems, o.Problems, warnings) {
		r.Lines = append(r.Lines, reconcile.Line{Key: "warning", Value: w})
	}
	d.Standing.Report(&r, o.alive())
	if d.Config == nil {
		if o.alive() && r.Again == 0 {
			r.Again = strayPoll
		}
		return r
	}
	r.Lines = slices.Concat(r.Lines, a.probes.Lines(d.VMID, readyTarget(d, o)), a.boot.OrderLines(d.file, o.Request, o.alive()))
	d.Request = o.Request
	left, run := plan(d, o)
	r.Pending, r.Again = run.Pending, run.Again
	if o.Silent != "" {
		r.Pending = append(r.Pending, reconcile.Pending{Key: "guest", Reason: "QEMU does not answer, so nothing can be checked or changed: " + o.Silent})
	}
	for _, action := range left {
		if err != nil && action.Verb == Change {
			r.Pending = append(r.Pending, reconcile.Pending{Key: action.Change.Key, Reason: "could not be applied"})
		}
	}
	for _, p := range r.Pending {
		if value := o.Record.Config[p.Key]; o.alive() && value != "" {
			if p.Key == edit.PasswordKey {
				value = edit.HiddenPassword
			}
			r.Lines = append(r.Lines, reconcile.Line{Key: edit.InEffect, Value: p.Key + ": " + value})
		}
	}
	o.Findings.AddTo(&r)
	return r
}

// Plan is pure: the run state first, then what a running VM can take at once.
func (a *Agent) Plan(d Desired, o State) []Action {
	d.Request = o.Request
	actions, _ := plan(d, o)
	return actions
}

// now is the wall clock in whole seconds, as records keep it.
func now() time.Time { return time.Now().Truncate(time.Second) }

var _ reconcile.Tracker[Desired, State] = (*Agent)(nil)

// changes is the part of the plan that concerns the hardware.
func changes(d Desired, o State) ([]hotplug.Action, []hotplug.Pending) {
	settings, held := nextstart.Hold(nextstart.Guest{
		Kind: layout.QEMU, InEffect: o.Record.Config, Wanted: d.Config, File: d.inputs.Config, Text: d.Text, Record: d.inputs.Record,
		IsLeaving: func(key string) bool { return o.Releasing[key] || !o.Devices[key] },
	})
	actions, pending := hotplug.Plan(o.Record.Config, settings, hotplug.Live{
		Devices: o.Devices, Releasing: o.Releasing, Balloon: o.Record.Balloon, Moving: o.Record.Moving,
	})
	for _, p := range held {
		pending = append(pending, hotplug.Pending(p))
	}
	return actions, pending
}

// strayPoll is how often a VM without a file is looked at. A migration ends such a VM and removes
// its record, after which no resync would find it, and its status would say "running" for good.
const strayPoll = 2 * time.Second
