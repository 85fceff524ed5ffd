// Package dump writes a consistent backup of a VM into an archive.
//
// It selects the disks and implements the modes snapshot, suspend and stop. A disk is read by the
// QEMU that has it open, or else by a separate process. Meanwhile the VM may be replicated, started,
// or switched off from inside. The caller names and compresses the archive and takes the lock.
package dump

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"
	"uuid"

	"etcpve/agents/guest/job"
	state "etcpve/agents/guest/power"
	"etcpve/agents/qemu"
	"etcpve/agents/qemu/archive/blockserver"
	"etcpve/agents/qemu/archive/vma"
	"etcpve/agents/qemu/live/agentchannel"
	"etcpve/agents/qemu/live/fleece"
	"etcpve/agents/qemu/live/hold"
	"etcpve/agents/qemu/live/monitor"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/live/storagedaemon"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/node"
	"etcpve/agents/qemu/verbs/blockjob"
	"etcpve/agents/qemu/verbs/power"
	"etcpve/agents/storage/space"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// A work is one backup.
type work struct {
	job.Job
	how    job.Backup
	vm     node.Node
	disks  []disk
	moment fleece.Moment        // of the disks that the VM's QEMU has open
	other  storagedaemon.Daemon // has the others
	cancel context.CancelFunc   // ends it, and the server of disks
	free   bool                 // that nothing is held any more

	holds     map[hold.Kind]func() // release them
	isStopped bool                 // the VM was stopped at the beginning, and no QEMU keeps its moment yet
	isBlocked bool                 // an I/O error has paused the guest since before the backup, which is thus not its cause
}

func start(j job.Job, o job.Backup) *work {
	vm := node.Of(j)
	return &work{Job: j, how: o, vm: vm, holds: map[hold.Kind]func(){},
		moment: fleece.Moment{Dir: o.Scratch, Workers: o.Workers, Talk: (&node.Line{Node: vm, VMID: j.VMID}).Command},
		other:  storagedaemon.Daemon{Control: cmdline.RunFile(vm.RunDir, j.VMID, qemu.BackupExt), Exports: cmdline.RunFile(vm.RunDir, j.VMID, qemu.BackupExt+"-export")},
	}
}

// Write writes the archive of the VM that a task is about. The guest goes on as soon as
// the moment is kept, whatever becomes of the archive.
func Write(ctx context.Context, j job.Job, o job.Backup, to io.Writer) (err error) {
	w := start(j, o)
	return w.do(ctx, nil, func(ctx context.Context, c *guest.Config) error {
		archive, err := w.create(ctx, c, to)
		if err != nil {
			return err
		}
		if err := w.copy(ctx, archive); err != nil {
			return err
		}
		return archive.Close()
	})
}

// do keeps a moment of the disks while write copies them. Prepare may be nil: it sees the
// disks before.
func (w *work) do(ctx context.Context, prepare func(*disk), write func(context.Context, *guest.Config) error) (err error) {
	if err := record.Dir(w.vm.RunDir).CheckStorages(ctx, w.Catalog, w.VMID); err != nil { // before the guest is halted
		return err
	}
	defer w.release(hold.Backup, hold.Halt)
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return err
	}
	if w.disks, err = w.choose(c); err != nil {
		return err
	}
	for i := range w.disks {
		if prepare != nil {
			prepare(&w.disks[i])
		}
	}
	if w.how.Fleecing != "" {
		defer w.freeFleecing(context.WithoutCancel(ctx))
	}
	// With a guard of its own, a fleecing storage or tmpdir that is about to be full ends only this VM's backup.
	return space.Guard(ctx, func(ctx context.Context) error { return w.atOneMoment(ctx, c, write) })
}

// atOneMoment calls write while the chosen disks are kept as they are.
func (w *work) atOneMoment(ctx context.Context, c *guest.Config, write func(context.Context, *guest.Config) error) (err error) {
	ctx, w.cancel = context.WithCancel(ctx)
	defer w.cancel()
	defer func() { err = errors.Join(err, w.end(context.WithoutCancel(ctx))) }()
	if err := w.keep(ctx, c); err != nil {
		return err
	}
	if err := w.checkSizes(c); err != nil {
		return err
	}
	if err := w.checkImages(ctx); err != nil {
		return err
	}
	return write(ctx, c)
}

// end lets go of all disks, once.
func (w *work) end(ctx context.Context) (err error) {
	if w.free {
		return nil
	}
	defer func() { w.free = err == nil }()
	err = errors.Join(w.other.End(ctx), os.RemoveAll(w.ownDir()))
	if running, e := w.Running(ctx, w.VMID); e != nil || !running || w.isStopped {
		return errors.Join(err, e)
	}
	err = errors.Join(err, w.moment.End(ctx))
	// Room that was missing for what the guest overwrites has stopped it: its write is
	// made again, now that nothing has to be kept.
	var vm struct{ Status string }
	if e := w.moment.Talk(ctx, "query-status", nil, &vm); e == nil && vm.Status == monitor.StatusIOError && !w.isBlocked {
		err = errors.Join(err, w.moment.Talk(ctx, "cont", nil, nil))
	}
	return err
}

// haltedKey is where a task notes how it has halted the guest, for whoever has to repair it.
const haltedKey = "halted"

// The ways to halt a guest.
const (
	frozen  = "frozen"
	paused  = "paused"
	stopped = "stopped"
)

// Repair lets a VM go on that a dead agent has halted, without the moment that it has kept.
func Repair(ctx context.Context, j job.Job) error {
	w := start(j, job.Backup{})
	defer w.freeFleecing(ctx)
	return errors.Join(w.end(ctx), w.resume(ctx))
}

// keep makes the disks readable as they are at one moment.
func (w *work) keep(ctx context.Context, c *guest.Config) error {
	running, err := w.attach(ctx)
	if err != nil {
		return err
	}
	mode := w.how.Mode
	if !running {
		mode = "stop"
	}
	w.Log.Printf("status = %s", map[bool]string{true: "running", false: "stopped"}[running])
	w.Log.Printf("backup mode: %s", mode)
	if w.isStopped = !running; w.isStopped {
		return w.open(ctx, w.disks)
	}
	status, _ := w.vm.Status(ctx, w.VMID) // the next command reports a failure
	w.isBlocked = status == monitor.StatusIOError && mode != "stop"
	halt := func(ctx context.Context) error { return w.freeze(ctx, c) }
	switch mode {
	case "stop":
		halt = w.restart
	case "suspend":
		halt = w.notePause
	}
	var disks []*fleece.Disk
	prepare := func(ctx context.Context) (err error) {
		if err := w.take(ctx, hold.Halt); err != nil {
			return err
		}
		running, _, err := w.vm.Record(w.VMID)
		if err == nil {
			w.warnOfGone(c, running.Config.Volumes())
			disks, err = w.prepare(ctx)
		}
		return err
	}
	// Fleecing images are made while the guest still runs, unless it gets another QEMU.
	first, second := prepare, halt
	if mode == "stop" {
		first, second = halt, prepare
	}
	return w.how.Interrupt(ctx, func(ctx context.Context) error {
		if err := first(ctx); err != nil {
			return err
		}
		return second(ctx)
	}, func(ctx context.Context) error { return w.begin(ctx, disks) }, w.resume)
}

// freeze has the guest's own agent bring its file systems to rest.
func (w *work) freeze(ctx context.Context, c *guest.Config) error {
	if !agentchannel.Freezes(c.Main.Get("agent")) {
		return nil
	}
	if err := w.Keep(haltedKey, frozen); err != nil {
		return err
	}
	w.Log.Printf("issuing guest-agent 'fs-freeze' command")
	if err := w.vm.Freeze(ctx, w.VMID, false); err != nil {
		w.Log.Warnf("the guest's file systems are not frozen: %s", err)
	}
	return nil
}

// notePause has begin stop the guest's processors, if they run.
func (w *work) notePause(ctx context.Context) error {
	if status, err := w.vm.Status(ctx, w.VMID); err != nil || status != "running" {
		return err
	}
	if err := w.Keep(haltedKey, paused); err != nil {
		return err
	}
	w.Log.Printf("suspending guest")
	return nil
}

// begin keeps the moment. A guest is paused for it in one conversation, so that it does not wait
// for other clients of the monitor. Only for a hook script does it stay paused until resume.
func (w *work) begin(ctx context.Context, disks []*fleece.Disk) error {
	if err := w.take(ctx, hold.Backup); err != nil {
		return err
	}
	if w.Text(haltedKey) != paused {
		return w.moment.Begin(ctx, disks)
	}
	return w.vm.QMP(ctx, w.VMID, func(m *monitor.Monitor) error {
		held := w.moment
		held.Talk = node.Talker(m)
		if err := held.Talk(ctx, "stop", nil, nil); err != nil {
			return err
		}
		if err := held.Begin(ctx, disks); err != nil || w.how.Hook != nil {
			return err
		}
		return held.Talk(ctx, "cont", nil, nil)
	})
}

// restart shuts the guest down and starts its QEMU paused, so the disks are those of a clean end.
func (w *work) restart(ctx context.Context) error {
	if err := w.Keep(haltedKey, stopped); err != nil {
		return err
	}
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return err
	}
	w.Log.Printf("stopping guest")
	timeout, force := w.how.StopWait, false
	if !c.Main.Bool(w.Kind, "acpi") { // it has no power button, so waiting for it would be in vain
		timeout, force = 0, true
	}
	if err := w.power().ShutDownFor(ctx, w.Job, timeout, force); err != nil {
		return err
	}
	staysOff := w.IsStopRequested()
	w.Log.Printf("starting guest")
	err = w.power().Become(ctx, state.Paused, w.vm.StartTimeout(w.VMID), "prelaunch")
	if unlock, err := w.Lock(ctx, w.VMID); err == nil { // the agent has it until it has restored the dirty bitmaps
		unlock()
	}
	if staysOff { // the agent ends this QEMU when the backup has unlocked the VM
		err = errors.Join(err, w.vm.Power(context.WithoutCancel(ctx), w.VMID, state.Stopped))
	}
	return err
}

// power switches the VM in spite of the backup's lock.
func (w *work) power() power.Work {
	j := w.Job
	j.Params = map[string]string{"skiplock": "1"}
	return power.Of(j)
}

// resume undoes what has halted the guest.
func (w *work) resume(ctx context.Context) (err error) {
	defer w.release(hold.Halt)
	switch w.Text(haltedKey) {
	case frozen:
		w.Log.Printf("issuing guest-agent 'fs-thaw' command")
		if err := w.vm.Freeze(ctx, w.VMID, true); err != nil {
			w.Log.Warnf("thaw the guest's file systems: %s", err)
		}
	case paused:
		w.Log.Printf("resuming guest")
		if err := w.moment.Talk(ctx, "cont", nil, nil); err != nil {
			w.Log.Warnf("%s", err) // the agent will do it
		}
		w.vm.SyncClock(ctx, w.VMID, w.Log.Printf)
	case stopped:
		w.release(hold.Halt)
		err = w.StartAgain(ctx, func() error {
			w.Log.Printf("resuming guest")
			return w.power().Become(ctx, state.Running, w.vm.StartTimeout(w.VMID), "running")
		})
	default:
		return nil
	}
	return errors.Join(err, w.Keep(haltedKey, ""))
}

// prepare returns the unread disks that the VM's QEMU has open, ready for their moment.
// The others are opened beside it. The caller has hold.Halt.
func (w *work) prepare(ctx context.Context) ([]*fleece.Disk, error) {
	running, _, err := w.vm.Record(w.VMID)
	if err != nil {
		return nil, err
	}
	if err := w.moment.End(ctx); err != nil { // an earlier backup may not have been able to clean up
		return nil, err
	}
	if err := w.open(ctx, w.unseen(running.Config.Volumes())); err != nil {
		return nil, err
	}
	sizes, err := blockjob.Sizes(ctx, w.moment.Talk)
	if err != nil {
		return nil, err
	}
	var seen []*fleece.Disk
	for i := range w.disks {
		d := &w.disks[i]
		if !d.own && !d.isRead {
			options, _ := running.Config.Options(d.drive, "file") // which QEMU was started with
			d.pushed = options.Bool("iothread", false)
			d.Node = cmdline.NodeName(d.drive)
			d.Size = sizes[d.Node]
			d.shown = w.moment.Shown(d.Key)
			seen = append(seen, &d.Disk)
			w.track(ctx, *d)
		}
	}
	w.allocFleecing(ctx)
	return seen, w.withoutRequests(ctx, func() error { return w.moment.Prepare(ctx, seen) })
}

// create begins the archive.
func (w *work) create(ctx context.Context, c *guest.Config, to io.Writer) (*vma.Writer, error) {
	config, err := w.archived(c)
	if err != nil {
		return nil, err
	}
	files := map[string]string{"qemu-server.conf": config}
	firewall, err := w.firewall(ctx)
	if err != nil {
		return nil, err
	}
	if firewall != nil {
		files["qemu-server.fw"] = string(firewall)
	}
	var devices []vma.Device
	for _, d := range w.disks {
		devices = append(devices, vma.Device{Name: d.device, Size: d.Size})
	}
	return vma.Create(to, w.identify(), time.Now(), files, devices)
}

// identify gives the copy a number, by which the log is found.
func (w *work) identify() (id [16]byte) {
	_, _ = rand.Read(id[:]) // never fails
	w.Log.Printf("started backup task '%s'", uuid.UUID(id))
	return id
}

// firewall returns the rules of the VM, nil if there are none.
func (w *work) firewall(ctx context.Context) ([]byte, error) {
	text, err := w.Read(ctx, layout.FirewallPath(w.VMID))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// copy has all disks written into the archive, one after the other.
func (w *work) copy(ctx context.Context, archive *vma.Writer) error {
	p := newProgress(w.Log, w.total(), archive.Size)
	err := w.eachDisk(ctx, p, func(i int) error {
		err := w.copyDisk(ctx, archive, i, p)
		if errors.Is(err, errStarted) {
			if err = w.handOver(ctx); err == nil {
				archive.Rewind(i)
				err = w.copyDisk(ctx, archive, i, p)
			}
		}
		return err
	})
	if err == nil {
		w.Log.Printf("%s", transferred(p.total, time.Since(p.began)))
	}
	return errors.Join(err, w.end(context.WithoutCancel(ctx)))
}

// copyDisk has the disk with an index written into the archive.
func (w *work) copyDisk(ctx context.Context, archive *vma.Writer, i int, p *progress) error {
	d, from := w.disks[i], w.moment
	server := &blockserver.Server{Disks: map[string]blockserver.Disk{
		cmdline.NodeName(d.Key): {Size: d.Size, Write: func(data []byte, offset int64) error { return archive.WriteAt(i, data, offset) }},
	}}
	socket, stop, err := w.listen(ctx, server, d)
	if err != nil {
		return err
	}
	if d.own {
		from.Talk = w.other.Talk
	}
	err = from.Copy(ctx, d.Disk, d.shown, socket, w.limit(d), w.watch(ctx, p.tell(d.Size)))
	stopped := stop()
	if failure := server.Err(); failure != nil && errors.Is(err, errStarted) {
		return failure
	}
	return errors.Join(server.Err(), err, stopped)
}

func (w *work) total() (bytes int64) {
	for _, d := range w.disks {
		bytes += d.Size
	}
	return bytes
}

// listen runs a server of disks where the process that reads a disk reaches it, until stop is first called.
func (w *work) listen(ctx context.Context, server *blockserver.Server, d disk) (socket string, stop func() error, err error) {
	if d.own {
		socket = filepath.Join(w.ownDir(), "dump")
	} else if socket, err = w.vm.PrivateFile(w.VMID, "dump-push"); err != nil {
		return "", nil, err
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", nil, err
	}
	ready, ended := make(chan struct{}), make(chan error, 1)
	serving, cancel := context.WithCancel(ctx)
	go func() { ended <- server.Serve(serving, socket, func() { close(ready) }) }()
	select {
	case <-ready:
		return socket, sync.OnceValue(func() error { cancel(); return <-ended }), nil
	case err := <-ended:
		cancel()
		return "", nil, err
	}
}

// watch ends a copy for which the guest has to wait: QEMU stops a guest whose write has no
// room, and so it does where what is overwritten cannot be kept, and a start waits for the hand-over.
func (w *work) watch(ctx context.Context, tell func(int64) error) func(int64) error {
	return func(done int64) error {
		if w.isStopped {
			if w.hasStarted(ctx) {
				return errStarted
			}
		} else if status, err := w.vm.Status(ctx, w.VMID); err == nil && status != monitor.StatusIOError {
			w.isBlocked = false
		} else if err == nil && !w.isBlocked {
			return fmt.Errorf("the guest is paused for lack of space, in %s or on its own storage: %s", w.moment.Place(), w.moment.Remedy())
		}
		return tell(done)
	}
}
