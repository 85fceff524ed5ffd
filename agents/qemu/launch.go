package qemu

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/power"
	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/guests/replica"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/pcilayout"
	"etcpve/agents/qemu/live/hotplug"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/live/state"
	"etcpve/agents/qemu/machine/cmdline"
	"etcpve/agents/qemu/prepare/backend"
	"etcpve/agents/qemu/prepare/storages"
	"etcpve/agents/qemu/prepare/tpm"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/view"
)

// start brings a VM up: QEMU with its CPUs halted, then what can only be set
// through QMP, and last of all the CPUs.
func (a *Agent) start(ctx context.Context, vmid uint32, action Action) error {
	d, wish := action.Desired, a.boot.WatchStart(vmid)
	if d.Config.Bool("template", false) {
		return &cmdline.KeyError{Key: "template", Err: errors.New("a template cannot be started")}
	}
	if err := a.foreign(vmid); err != nil {
		return err
	}
	from, _, err := a.resumption(d)
	if err != nil {
		return err
	}
	if from.Waits() {
		d = onlyMain(d)
	}
	if err := checkOwner(ctx, a.Volumes, vmid, d.Config); err != nil {
		return err
	}
	if err := a.reap(ctx, vmid, action); err != nil { // what a crash left behind
		return err
	}
	if err := wish.During(ctx, func(ctx context.Context) error { return a.runPreStart(ctx, vmid, d.Config) }); err != nil {
		return err
	}
	var marks map[string]replica.Marks
	command, err := a.raise(ctx, vmid, action, d, from, func() (err error) {
		if !from.Waits() { // a saved state has its drives open
			err = a.fillCloudDrive(ctx, d)
		}
		marks = a.Bitmaps.For(vmid).Take(d.Config) // after the hookscript, which may write to a volume
		return err
	})
	if err != nil {
		return explainBaseVolume(vmid, d.Config, err)
	}
	if err := errors.Join(a.settle(ctx, d), a.noteLargerStore(ctx, d, command), a.shareAtStart(ctx, vmid, d.Config)); err != nil {
		return a.failStart(ctx, vmid, action, err)
	}
	for _, tap := range command.Taps {
		if err := a.Ports.Plug(ctx, tap); err != nil {
			return a.failStart(ctx, vmid, action, &cmdline.KeyError{Key: tap.Key, Err: err})
		}
	}
	if from.Waits() {
		if err := a.loadState(ctx, vmid, from); err != nil {
			return a.failStart(ctx, vmid, action, err)
		}
	}
	if err := a.Bitmaps.For(vmid).Restore(ctx, a.talker(vmid), d.Config, marks); err != nil {
		a.Log.Warn("cannot restore the dirty bitmaps, so the next backup or replication run reads the whole disks", "vmid", vmid, "err", err)
	}
	if err := wish.Err(); err != nil { // a VM that has just begun to boot would not hear its power button
		return a.failStart(ctx, vmid, action, err)
	}
	return a.finishStart(ctx, vmid, action, d)
}

// finishStart lets the CPUs of a new QEMU run, unless the VM is to stay paused.
func (a *Agent) finishStart(ctx context.Context, vmid uint32, action Action, d Desired) error {
	if d.Power == power.Paused || d.Config.Bool("freeze", false) {
		if err := a.prepare(ctx, vmid, d); err != nil {
			return err
		}
		if d.Config["lock"] == guestkit.LockBackup { // post-start may wait for the guest, so it runs when the backup resumes it
			return nil
		}
		return a.started(ctx, vmid)
	}
	return a.resume(ctx, vmid, action)
}

// explainBaseVolume says why QEMU has been refused a volume of a former template. Not all storages protect those.
func explainBaseVolume(vmid uint32, c cmdline.Config, err error) error {
	isDenied := slices.ContainsFunc([]string{"Operation not permitted", "Permission denied", "Read-only"}, func(text string) bool { return strings.Contains(err.Error(), text) })
	for _, v := range c.Volumes() {
		if file := v.Volume[strings.LastIndexAny(v.Volume, ":/")+1:]; isDenied && strings.HasPrefix(file, "base-") && strings.Contains(err.Error(), file) {
			return &cmdline.KeyError{Key: v.Key, Err: fmt.Errorf("'%s' is the base volume of a template, and is write-protected; 'qm clone %d NEWID --full' gives a VM that can run", v.Volume, vmid)}
		}
	}
	return err
}

// build makes the command line of a VM that boots, or goes on from a state.
func (a *Agent) build(ctx context.Context, vmid uint32, d Desired, from state.Resumption, devices map[string]cmdline.PCIAssignment) (command cmdline.Command, accel string, err error) {
	if err := refuseUnknownValues(d.Config); err != nil { // also for a VM that arrives
		return command, "", err
	}
	facts, accel, err := a.hostFor(ctx, d.Config)
	if err == nil && !from.Arrives { // a VM that migrates here is emulated already
		err = a.checkFallback(accel)
	}
	if reason, isFallback := record.FallbackReason(accel); err == nil && isFallback && from.Waits() && strings.HasPrefix(from.CPU, "host") {
		err = fmt.Errorf("the VM's state has the CPU model 'host', which needs KVM, but %s", reason)
	}
	if err != nil {
		return command, "", err
	}
	command, err = a.buildOn(ctx, vmid, d, from, devices, facts)
	return command, accel, err
}

// buildOn is build for a node with the given facts.
func (a *Agent) buildOn(ctx context.Context, vmid uint32, d Desired, from state.Resumption, devices map[string]cmdline.PCIAssignment, facts cmdline.Host) (command cmdline.Command, err error) {
	if err := from.CheckQEMU(facts.QEMU, a.Node); err != nil {
		return command, err
	}
	g, err := a.laidOut(ctx, vmid, from.On(d.Config))
	if err != nil {
		return command, err
	}
	g.PCI, g.Resumes = devices, from.Waits()
	command, err = cmdline.Build(g, facts)
	command.Args, command.Restricted = from.Arguments(command.Args), g.Restricted
	return command, err
}

// failStart ends a QEMU that came up but cannot be what it should be.
func (a *Agent) failStart(ctx context.Context, vmid uint32, action Action, err error) error {
	return errors.Join(err, a.reap(ctx, vmid, action))
}

// laidOut is guestOf with the VM's PCI layout and restricted NICs, as every command line and every device needs it.
func (a *Agent) laidOut(ctx context.Context, vmid uint32, c cmdline.Config) (g cmdline.Guest, err error) {
	c = maps.Clone(c)
	if c[pcilayout.Key], err = pcilayout.Of(a.Tree, vmid, c[pcilayout.Key]); err != nil {
		return g, err
	}
	g = a.guestOf(ctx, vmid, c)
	g.Restricted, err = restrictedNICs(view.Of(a.Tree), vmid, c)
	return g, err
}

// guestOf binds a configuration to the node's volumes.
func (a *Agent) guestOf(ctx context.Context, vmid uint32, c cmdline.Config) cmdline.Guest {
	tpmState, _ := c.Options("tpmstate0", "file") // what is wrong with it is said when it is built
	return cmdline.Guest{VMID: vmid, Config: c, Volume: func(id string) (cmdline.Volume, error) {
		if id == tpmState["file"] {
			return resolveDrives(ctx, a.Volumes.Device, c, id)
		}
		return resolveDrives(ctx, a.Volumes.Resolve, c, id)
	}}
}

// resolveDrives finds a volume, which has to be fit for all drives that have it.
func resolveDrives(ctx context.Context, resolve func(context.Context, string) (cmdline.Volume, error), c cmdline.Config, id string) (cmdline.Volume, error) {
	efi, _ := c.Options("efidisk0", "file") // what is wrong with it is said when it is built
	v, err := resolve(storage.WithHints(ctx, storage.Hints{Windows: c.Windows() > 0, EFIDisk: id == efi["file"]}), id)
	for _, drive := range c.Volumes() {
		if err == nil && drive.Volume == id {
			v, err = storages.ForDrive(v, drive)
		}
	}
	return v, err
}

// volumes are those that a VM has in use.
func (a *Agent) volumes(vmid uint32) (all []string) {
	r, _, _ := a.records().Load(vmid) // none if it cannot be read
	for _, v := range r.Config.Volumes() {
		all = append(all, v.Volume)
	}
	return all
}

// useVolumes begins work on a VM. Its end deactivates the shared volumes that the VM no longer has open.
func (a *Agent) useVolumes(ctx context.Context, vmid uint32) (_ context.Context, end func()) {
	ctx, release := a.Volumes.Use(ctx, func() []string { return a.volumes(vmid) })
	return ctx, func() {
		if err := release(); err != nil {
			a.Log.Warn("cannot deactivate a volume", "vmid", vmid, "err", err)
		}
	}
}

// launch starts QEMU as a daemon. Its first process ends when the machine is
// made, or with what is wrong on its error output.
func (a *Agent) launch(ctx context.Context, vmid uint32, command *cmdline.Command, d Desired, arrives bool) (p host.Process, err error) {
	if err := a.surroundings(ctx, vmid, command, arrives); err != nil {
		return p, err
	}
	log := cmdline.RunFile(a.RunDir, vmid, "log")
	// What is in the log from here on is of this start.
	if err := os.Rename(log, cmdline.RunFile(a.RunDir, vmid, "last.log")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return p, err
	}
	// With -D the daemon keeps its error output, which is the same file.
	argv := append([]string{command.Binary}, command.Args...)
	argv = append(argv, "-S", "-daemonize", "-D", log)
	if command.CPUs != "" {
		argv = append([]string{"taskset", "--cpu-list", command.CPUs}, argv...)
	}
	files, err := a.confinement(vmid, command, d.Config)
	if err != nil {
		return p, err
	}
	started, err := a.system.Start(host.Command{Argv: argv, Confine: files}, log)
	if err != nil {
		return p, err
	}
	if err := a.awaitLaunch(context.WithoutCancel(ctx), vmid, d.Config.Volumes(), started.Wait); err != nil {
		said := a.records().LastLog(vmid)
		exit, hasExited := errors.AsType[*exec.ExitError](err)
		switch {
		case said == "":
		case hasExited && exit.ExitCode() == 1: // as for every refusal
			err = errors.New(said)
		default:
			err = fmt.Errorf("%s: %w", said, err)
		}
		if cause := tpm.CauseOf(said, cmdline.TPMSocket(a.RunDir, vmid)); cause != nil {
			return p, &cmdline.KeyError{Key: "tpmstate0", Err: cause}
		}
		return p, a.blameKey(d, fmt.Errorf("start: %w", err))
	}
	content, err := os.ReadFile(cmdline.RunFile(a.RunDir, vmid, "pid"))
	if err != nil {
		return p, fmt.Errorf("start: %w", err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(content)))
	if err != nil {
		return p, fmt.Errorf("start: cannot read or write QEMU's pid file: %w", err)
	}
	return host.Proc.Find(pid)
}

// awaitLaunch calls wait, and kills the new QEMU if it waits for a full storage, as it does when it opens an RBD image.
func (a *Agent) awaitLaunch(ctx context.Context, vmid uint32, volumes []guest.Volume, wait func() error) error {
	if len(volumes) == 0 {
		defer context.AfterFunc(ctx, func() { a.killLaunching(vmid) })()
		return wait()
	}
	return a.Volumes.UnlessFull(ctx, volumes[0].Volume, func(ctx context.Context) error { return a.awaitLaunch(ctx, vmid, volumes[1:], wait) })
}

// killLaunching kills the QEMU that has written the VM's pid file, and has no record yet.
func (a *Agent) killLaunching(vmid uint32) {
	file := cmdline.RunFile(a.RunDir, vmid, "pid")
	if p, found := host.Proc.Behind(file, file); found { // otherwise the start goes on waiting
		_ = host.Proc.Signal(p, syscall.SIGKILL) // it may have ended
	}
}

// blameKey names the key whose device QEMU complains about, if it can be told.
func (a *Agent) blameKey(d Desired, err error) error {
	var complaint string // from the log, because the error lacks the options with the device's name
	for line := range strings.Lines(a.records().WholeLog(d.VMID)) {
		if !strings.Contains(line, ": warning: ") {
			complaint += line
		}
	}
	for key := range d.Config {
		for _, sign := range []string{"id=" + key + ",", "id=" + key + ":", cmdline.NodeName(key) + "\""} {
			if strings.Contains(complaint, sign) {
				return &cmdline.KeyError{Key: key, Err: err}
			}
		}
	}
	return err
}

// prepare sets what has no place on the command line. It may be repeated.
func (a *Agent) prepare(ctx context.Context, vmid uint32, d Desired) error {
	r, ok, err := a.records().Load(vmid)
	if err != nil || !ok || r.Begun {
		return err
	}
	m := a.machine(vmid, d.Config)
	for _, key := range r.Config.DriveKeys() {
		if err := m.ThrottleNew(ctx, r.Config, key); err != nil {
			return err
		}
	}
	for key := range r.Config {
		if _, nic := cmdline.Index(key, "net"); nic {
			if err := m.Link(ctx, r.Config, key, false); err != nil {
				return err
			}
		}
	}
	memory, err := r.Config.MemoryMB()
	if err != nil || r.Config["balloon"] == "0" {
		return err
	}
	if want := hotplug.BalloonMB(r.Config, memory); want != memory {
		if err := m.Balloon(ctx, want); err != nil {
			return err
		}
		return a.records().Update(vmid, func(r *record.Record) { r.Balloon = want })
	}
	return nil
}

// overlay makes the image that takes what a drive with snapshot=1 writes.
func (a *Agent) overlay(ctx context.Context, o cmdline.Overlay) error {
	if err := os.MkdirAll(filepath.Dir(o.Path), 0o700); err != nil {
		return err
	}
	if err := os.Remove(o.Path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	argv := []string{"qemu-img", "create", "-q", "-f", "qcow2", "-F", o.Base.Format, "-b", o.Base.Filename(), o.Path}
	if err := confine.Create(o.Path, 0o600); err != nil {
		return err
	}
	_, err := a.system.Run(ctx, host.Command{Argv: argv, Confine: o.Base.Files().ReadOnly().With(confine.Files{Write: []string{o.Path}})})
	return err
}

// surroundings makes what QEMU expects to find when it starts, and adds a warning
// to the command for what is less than was asked for.
func (a *Agent) surroundings(ctx context.Context, vmid uint32, command *cmdline.Command, arrives bool) error {
	for _, c := range command.Copies {
		prepare := c.From.Fill
		if arrives && !c.Volatile { // the source has the volume open, or is about to copy its own into it
			prepare = c.From.Inspect
		}
		warning, err := prepare(ctx, a.efiDisk(vmid, c))
		if err != nil {
			return &cmdline.KeyError{Key: "efidisk0", Err: err}
		}
		if warning != "" {
			command.Warnings = append(command.Warnings, "efidisk0: "+warning)
		}
	}
	for _, o := range command.Overlays {
		if err := a.overlay(ctx, o); err != nil {
			return err
		}
	}
	if command.TPM != nil {
		if err := tpm.Start(ctx, a.system, *command.TPM, arrives); err != nil {
			return &cmdline.KeyError{Key: "tpmstate0", Err: err}
		}
	}
	for _, s := range command.Shares {
		if err := backend.Share(ctx, s, cmdline.RunFile(a.RunDir, vmid, "virtiofsd.log")); err != nil {
			return &cmdline.KeyError{Key: s.Key, Err: err}
		}
	}
	return nil
}
