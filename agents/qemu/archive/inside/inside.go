// Package inside reads the file systems in a VM's backup through a small helper VM, which runs while
// requests for that backup arrive. The node's kernel never mounts a guest's disk.
package inside

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/spill"
	"etcpve/agents/qemu/archive/blockserver"
	"etcpve/agents/qemu/prepare/probe"
	"etcpve/agents/storage/filerestore"
	"etcpve/cfs/format/lazyregexp"
)

// Default is where contrib/guest/make-initrd leaves the guest's kernel and initrd, unless told.
const Default = "/var/lib/etcpve/guest"

const qemu = "qemu-system-x86_64"

// patience is how long a guest waits for another question.
const patience = 5 * time.Minute

// A Guest looks at the disks of one backup at a time.
type Guest struct {
	NoKVM bool // it is emulated even if the node has KVM

	root    string // of the node's dev and sys; "" outside of tests
	dir     string
	builder string        // the script that fills dir
	scratch string        // where the disks of a compressed backup are while they are read
	turn    chan struct{} // held by whoever starts, asks or ends it
	now     *session      // nil while there is none

	open context.Context // ends with Close
	shut func()
}

// New returns the guest whose kernel and initrd are in a directory, or are built there at its first start.
func New(dir string) *Guest {
	open, shut := context.WithCancel(context.Background())
	return &Guest{dir: dir, builder: installedBuilder(), scratch: spill.Dir, turn: make(chan struct{}, 1), open: open, shut: shut}
}

// Close ends the guest for good, also in the middle of an answer.
func (g *Guest) Close() {
	g.shut()
	g.turn <- struct{}{}
	if g.now != nil {
		g.end()
	}
	<-g.turn
}

// A session is a guest that runs.
type session struct {
	backup    string
	questions *os.File
	answers   io.Reader
	asked     int // questions
	cancel    func()
	stop      func() // returns when nothing is left of it
}

// Ask has the guest, which has no network, answer a question: contrib/guest/files says which
// there are.
func (g *Guest) Ask(ctx context.Context, backup string, open filerestore.Opener, question, path string) (answer io.Reader, stop func(whole bool), err error) {
	select {
	case g.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("files are being restored from another backup; wait for that to end: %w", ctx.Err())
	}
	if g.now != nil && g.now.backup != backup {
		g.end()
	}
	forget := func() bool { return true }
	if g.now == nil {
		own, cancel := context.WithCancel(g.open)
		forget = context.AfterFunc(ctx, cancel)
		if g.now, err = g.start(own, cancel, open); err != nil {
			cancel()
			<-g.turn
			return nil, nil, err
		}
		g.now.backup = backup
	}
	s := g.now
	forget()
	forget = context.AfterFunc(ctx, s.cancel)
	s.asked++
	if _, err = fmt.Fprintf(s.questions, "%s %s\n", question, base64.StdEncoding.EncodeToString([]byte(path))); err != nil {
		g.end()
		<-g.turn
		return nil, nil, err
	}
	return s.answers, func(whole bool) {
		if !forget() || !whole {
			g.end()
		} else {
			asked := s.asked
			time.AfterFunc(patience, func() { g.tire(s, asked) })
		}
		<-g.turn
	}, nil
}

// tire ends a guest that was not asked again.
func (g *Guest) tire(s *session, asked int) {
	g.turn <- struct{}{}
	if g.now == s && s.asked == asked {
		g.end()
	}
	<-g.turn
}

func (g *Guest) end() {
	g.now.stop()
	g.now = nil
}

// diskName is what devices of backups are called. Others could mean something to QEMU, and a
// longer one is no serial number.
var diskName = lazyregexp.New(`^[a-z0-9-]{1,20}$`)

// accelerator returns the arguments that choose KVM where the node's VMs get it, and the devices that QEMU then opens.
func (g *Guest) accelerator(ctx context.Context) (args, devices []string) {
	bootID, err := host.Proc.BootID()
	prober := probe.New(qemu, bootID)
	prober.Root = g.root
	if err != nil || g.NoKVM || !prober.Ask(ctx).KVM {
		return []string{"-accel", "tcg"}, nil
	}
	return []string{"-accel", "kvm", "-cpu", "host"}, []string{"/dev/kvm"}
}

// start starts a guest with disks. What it writes to them goes with it.
func (g *Guest) start(ctx context.Context, cancel func(), open filerestore.Opener) (*session, error) {
	kernel, initrd, err := g.bootFiles()
	if err != nil {
		return nil, err
	}
	disks, done, err := open(ctx)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "vzdump-files-")
	if err != nil {
		done()
		return nil, err
	}
	initrd, err = withPrograms(ctx, initrd, dir)
	socket := filepath.Join(dir, "disks")
	argv := []string{qemu, "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-sandbox", "on", "-m", "256",
		"-kernel", kernel, "-initrd", initrd, "-append", "rdinit=/bin/files quiet no_timer_check panic=-1 mitigations=off",
		"-device", "virtio-serial-pci", "-chardev", "stdio,id=port,signal=off", "-device", "virtserialport,chardev=port"}
	accel, devices := g.accelerator(ctx)
	argv = append(argv, accel...)
	server := blockserver.Server{Disks: map[string]blockserver.Disk{}}
	for _, d := range disks {
		if !diskName.MatchString(d.Name) {
			err = errors.Join(err, fmt.Errorf("'%s' is not a valid disk name", d.Name))
		}
		server.Disks[d.Name] = blockserver.Disk{Size: d.Size, Content: d.Content}
		argv = append(argv, "-drive", fmt.Sprintf("if=none,id=%s,format=raw,snapshot=on,file=nbd+unix:///%s?socket=%s", d.Name, d.Name, socket),
			"-device", fmt.Sprintf("virtio-blk-pci,drive=%s,serial=%s", d.Name, d.Name))
	}
	overlays, e1 := os.MkdirTemp(cmp.Or(os.Getenv("TMPDIR"), "/var/tmp"), "vzdump-files-") // for what the guest writes
	files := &confine.Files{Read: []string{kernel, initrd}, Write: append(devices, overlays), Connect: []string{dir}}
	input, questions, e2 := os.Pipe()
	if err = errors.Join(err, e1, e2); err != nil {
		done()
		return nil, errors.Join(err, os.RemoveAll(dir), os.RemoveAll(overlays))
	}
	ready, served := make(chan struct{}), make(chan error, 1)
	go func() { served <- server.Serve(ctx, socket, func() { close(ready) }) }()
	select {
	case <-ready:
	case err = <-served:
		served <- err
	}
	answers, quit := host.Pipe(ctx, host.System{}, host.Command{Argv: argv, Input: input, Env: []string{"TMPDIR=" + overlays}, Confine: files})
	s := &session{questions: questions, answers: answers, cancel: cancel}
	s.stop = func() {
		cancel()
		quit()
		<-served
		_, _, _, _ = input.Close(), questions.Close(), os.RemoveAll(dir), os.RemoveAll(overlays) // nobody reads or writes there any more
		done()
	}
	if err != nil {
		s.stop()
		return nil, err
	}
	return s, nil
}
