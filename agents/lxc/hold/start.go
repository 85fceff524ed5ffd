package hold

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/lxc/inside"
	"etcpve/agents/lxc/setup"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/lazyregexp"
)

// startPoll is how often a container that starts is looked at.
const startPoll = time.Millisecond

// Start starts the process that holds the container: liblxc's own, in a mount namespace
// where the container's root is mounted. It returns when the container has begun, or with
// what is wrong. The process outlives the caller, whose thread is of no use afterwards.
func (o Order) Start(ctx context.Context) error {
	if err := unshareMounts(); err != nil {
		return err
	}
	if err := writeMaps(); err != nil {
		return err
	}
	root := filepath.Join(o.dir(), "rootfs")
	if err := o.mountRoot(ctx, root); err != nil {
		return fmt.Errorf("rootfs: %w", err)
	}
	command, err := Words(o.Init)
	if err != nil {
		return err
	}
	unchecked := "" // a program that has to be on one of the other mounts
	if err := checkInit(root, command[0]); err != nil && !o.HasMounts {
		return err
	} else if err != nil {
		unchecked = command[0]
	}
	if err := o.checkOwner(root); err != nil {
		return err
	}
	log, err := os.OpenFile(o.File(Log), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	defer log.Close()
	release, err := o.withSetupMounts(ctx, root, func() { o.setUp(root, log, (*setup.Container).Start) })
	defer release()
	if err != nil {
		return err
	}
	return o.launch(ctx, command, unchecked, log)
}

// unshareMounts gives the calling thread a mount namespace of its own.
func unshareMounts() error {
	if err := unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_FS); err != nil {
		return fmt.Errorf("cannot create a private mount namespace: %w", err)
	}
	// The node's unmounts propagate into this namespace, but mounts made here do not reach the node.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("cannot create a private mount namespace: %w", err)
	}
	return nil
}

// checkOwner refuses a root whose files were made for another ID map: the container could write nothing,
// or would mix two sets of owners. If only the top directory has another owner, it leaves a warning.
func (o Order) checkOwner(root string) error {
	var top, etc unix.Stat_t
	if err := unix.Stat(root, &top); err != nil {
		return err
	}
	if unix.Lstat(filepath.Join(root, "etc"), &etc) != nil {
		etc = top // an image of one program may have none
	}
	const mismatch = "rootfs: %s to %s %d of the node, but the container's root is %[2]s %[4]d: " +
		"correct lxc.idmap or the volume's idmap, or change the owners of the files"
	for _, id := range []struct {
		kind           string
		top, etc, want int
	}{{"UID", int(top.Uid), int(etc.Uid), o.Owner.UID}, {"GID", int(top.Gid), int(etc.Gid), o.Owner.GID}} {
		isOnlyRead := slices.Contains(o.Root.Options, "ro") || o.Root.IsPath && id.top == 0 // the node lends its own files
		if guest.IsOfOtherMap(id.top, id.want) && guest.IsOfOtherMap(id.etc, id.want) && !isOnlyRead {
			return fmt.Errorf(mismatch, "its files belong", id.kind, id.top, id.want)
		}
	}
	if int(top.Uid) == o.Owner.UID {
		return nil
	}
	return os.WriteFile(o.File(Warning), fmt.Appendf(nil, mismatch, "its top directory belongs", "UID", top.Uid, o.Owner.UID), 0o600)
}

// launch starts liblxc's program, and takes part in the start by the socket that is its standard
// input: see the hook start-host in package settings.
func (o Order) launch(ctx context.Context, command []string, unchecked string, log *os.File) error {
	ours, theirs, err := socketPair()
	if err != nil {
		return err
	}
	defer ours.Close()
	holder := exec.Command("lxc-start", "--foreground", "--lxcpath", o.Path, "--name", o.Name, "--close-all-fds", "--logfile", o.File(Log), "--logpriority", o.priority())
	if command[0] != o.Init { // of its settings, liblxc takes quotes for text
		holder.Args = append(append(holder.Args, "--"), command...)
	}
	holder.Stdin, holder.Stdout, holder.Stderr = theirs, log, log
	holder.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	holder.Dir = "/"
	if err := errors.Join(holder.Start(), theirs.Close()); err != nil {
		return fmt.Errorf("%w: install the package lxc", err)
	}
	ended := make(chan struct{})
	go func() { // until the holder or this process ends
		_ = holder.Wait() // its log says more than its status
		close(ended)
	}()
	defer context.AfterFunc(ctx, func() { ours.Close() })()
	first, err := o.begin(ctx, holder.Process.Pid, ours, unchecked)
	if err == nil {
		err = o.await(ctx, holder.Path, first, ended)
	}
	if err == nil {
		return nil
	}
	ours.Close() // which makes liblxc give up
	select {
	case <-ended:
	case <-ctx.Done():
		return errors.Join(fmt.Errorf("the container did not start: %w", ctx.Err()), holder.Process.Kill())
	}
	if errors.Is(err, errEnded) {
		return errors.New(o.Said())
	}
	return err
}

// errEnded says that liblxc has given up. Its log has the reason.
var errEnded = errors.New("the container runtime (liblxc) exited unexpectedly; see 'pct log'")

// socketPair returns an end whose reads can be interrupted, and one for another program.
func socketPair() (ours, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	err = errors.Join(unix.SetNonblock(fds[0], true), unix.SetsockoptInt(fds[0], unix.SOL_SOCKET, unix.SO_PASSCRED, 1))
	return os.NewFile(uintptr(fds[0]), "handshake"), os.NewFile(uintptr(fds[1]), "handshake"), err
}

func (o Order) priority() string {
	switch {
	case o.Debug:
		return "DEBUG"
	case o.Traced:
		return "INFO" // which has the status of the first program
	}
	return "WARN"
}

// begin waits until everything of a container is there but its first program, gives it what it
// has from the node, and lets liblxc go on. It returns the container's first process.
func (o Order) begin(ctx context.Context, holder int, hook *os.File, unchecked string) (first int, err error) {
	if err := os.WriteFile(o.File(Holder), []byte(strconv.Itoa(holder)), 0o600); err != nil {
		return 0, err
	}
	first, sender, err := readHook(hook)
	if err == nil && first == 0 {
		if err := o.mountEarly(ctx, holder, sender); err != nil {
			return 0, err
		}
		if _, err = fmt.Fprintln(hook); err == nil {
			first, _, err = readHook(hook)
		}
	}
	if err != nil {
		return 0, errEnded
	}
	if len(o.Groups) > 0 {
		if err := setGroups(ctx, first, o.Groups); err != nil {
			return 0, fmt.Errorf("lxc.init.groups: %w", err)
		}
	}
	if err := o.equip(ctx, holder, first); err != nil {
		return 0, err
	}
	if err := checkInit(fmt.Sprintf("/proc/%d/root", first), unchecked); err != nil {
		return 0, err
	}
	if err := os.WriteFile(o.File(Began), []byte(strconv.Itoa(first)), 0o600); err != nil {
		return 0, err
	}
	_, err = fmt.Fprintln(hook)
	return first, err
}

// readHook returns the number that a hook of liblxc sends, and the hook's process. One that runs
// in the container does not know the node's number for that.
func readHook(socket *os.File) (number, sender int, err error) {
	conn, err := socket.SyscallConn()
	if err != nil {
		return 0, 0, err
	}
	text, control := make([]byte, 32), make([]byte, unix.CmsgSpace(unix.SizeofUcred))
	var n, controls int
	var failure error
	err = conn.Read(func(fd uintptr) bool {
		n, controls, _, _, failure = unix.Recvmsg(int(fd), text, control, 0)
		return failure != unix.EAGAIN
	})
	if err = errors.Join(err, failure); err != nil {
		return 0, 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:controls])
	if err != nil || len(messages) == 0 {
		return 0, 0, errEnded
	}
	from, err := unix.ParseUnixCredentials(&messages[0])
	if err != nil {
		return 0, 0, err
	}
	number, err = strconv.Atoi(strings.TrimSpace(string(text[:n])))
	return number, int(from.Pid), err
}

// mountEarly puts the mount points below the root before liblxc mounts that, so that
// lxc.mount.entry and lxc.hook.mount find them. It does so in the namespace of a process of the
// container: mounts that an unprivileged container inherits could never be unmounted.
func (o Order) mountEarly(ctx context.Context, holder, process int) error {
	place, err := o.Enter(holder, process)
	if err != nil {
		return err
	}
	defer place.Close()
	place.root = filepath.Join(o.dir(), "rootfs")
	return errors.Join(place.mountAll(ctx, false), enter(place.holder))
}

// equip gives a container its NICs, devices and remaining mount points.
func (o Order) equip(ctx context.Context, holder, first int) error {
	for _, n := range o.NICs {
		err := n.Add(ctx, first)
		if err == nil && n.Managed {
			err = n.Address(first, nil)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.Port.Key, err)
		}
	}
	if len(o.Mounts)+len(o.Devices) == 0 {
		return nil
	}
	place, err := o.Enter(holder, first)
	if err != nil {
		return err
	}
	defer place.Close()
	// Files of the node are found from the holder's mounts alone.
	return errors.Join(place.furnish(ctx), enter(place.holder))
}

// await returns when the container's first program runs. Until that is loaded, the first process
// is a copy of liblxc's program.
func (o Order) await(ctx context.Context, program string, first int, ended <-chan struct{}) error {
	liblxc, err := os.Stat(program)
	if err != nil {
		return err
	}
	poll := time.NewTicker(startPoll)
	defer poll.Stop()
	for {
		select {
		case <-poll.C:
		case <-ended:
			if o.Errors() == "" {
				return nil // it had little to do
			}
			return errEnded
		case <-ctx.Done():
			return ctx.Err()
		}
		if now, err := os.Stat(fmt.Sprintf("/proc/%d/exe", first)); err == nil && !os.SameFile(now, liblxc) {
			return nil
		}
	}
}

// Said is why liblxc could not start a container, in its own words.
func (o Order) Said() string {
	if said := o.Errors(); said != "" {
		return said
	}
	return "liblxc has ended without reporting a reason"
}

// Errors are those that liblxc has written about a container; "" if
// there are none.
func (o Order) Errors() string {
	content, err := os.ReadFile(o.File(Log))
	if err != nil {
		return ""
	}
	return LoggedErrors(string(content))
}

// LoggedErrors returns the first errors in a log of liblxc, without their times and places in its source.
func LoggedErrors(log string) string {
	var said []string
	for line := range strings.Lines(log) {
		line = strings.TrimSpace(line)
		// "lxc-start 101 TIME ERROR    start - ../src/lxc/start.c:function:12 - what is wrong"
		if _, text, found := strings.Cut(line, " ERROR "); found {
			if parts := strings.SplitN(text, " - ", 3); len(parts) == 3 {
				said = append(said, parts[2])
			}
		}
	}
	return mountEntryFailure.ReplaceAllString(strings.Join(said[:min(len(said), 3)], "; "), mountEntryAdvice)
}

// mountEntryFailure matches liblxc's errors about a line lxc.mount.entry: the reason, the source and the target.
var mountEntryFailure = lazyregexp.New(`(?:\w[\w ]* - Failed to mount "[^"]*" onto "[^"]*"; )?` +
	`(\w[\w ]*) - Failed to mount ("[^"]*") on "[^"]*?/lxc/rootfs([^"]*)"; Failed to setup mount entries.*`)

const mountEntryAdvice = `lxc.mount.entry: cannot mount $2 on "$3": $1; the source must exist, unless the entry has 'optional', ` +
	`and so must the target, unless it has 'create=dir' or 'create=file'`

// writeMaps has liblxc write the maps of users by itself, as root may. The programs that
// it would ask instead allow only what is in /etc/subuid, which is about what other users
// may do.
func writeMaps() error {
	for _, name := range []string{"newuidmap", "newgidmap"} {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		if err := unix.Mount("/dev/null", path, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("hide %s: %w", path, err)
		}
	}
	return nil
}

// machines are the processors whose programs a node of each kind runs.
var machines = map[string][]elf.Machine{
	"x86_64":  {elf.EM_X86_64, elf.EM_386},
	"aarch64": {elf.EM_AARCH64, elf.EM_ARM},
	"riscv64": {elf.EM_RISCV},
}

// checkInit refuses a root without the program that the container begins with, and one
// for another processor, before liblxc says so in its way.
func checkInit(root, program string) error {
	if !filepath.IsAbs(program) {
		return nil // it is looked for inside
	}
	in, err := inside.Open(root, 0, 0)
	if err != nil {
		return fmt.Errorf("rootfs: %w", err)
	}
	defer in.Close()
	file, err := in.Open(program)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return fmt.Errorf("rootfs: %s is missing: the volume is empty or does not contain an operating system", program)
	}
	if err != nil {
		return fmt.Errorf("rootfs: %w", err)
	}
	defer file.Close()
	binary, err := elf.NewFile(io.NewSectionReader(file, 0, 1<<40))
	if err != nil {
		return nil // a script
	}
	var system unix.Utsname
	if err := unix.Uname(&system); err != nil {
		return err
	}
	runs := machines[unix.ByteSliceToString(system.Machine[:])]
	for _, m := range runs {
		if m == binary.Machine {
			return nil
		}
	}
	if len(runs) > 0 {
		return fmt.Errorf("rootfs: %s is built for another CPU architecture (%s)", program, strings.TrimPrefix(binary.Machine.String(), "EM_"))
	}
	return nil
}

// Finish is run by liblxc when a container has ended. Its error keeps liblxc from starting
// one again that boots: the agent does, with what waited for that.
func (o Order) Finish() error {
	how := os.Getenv("LXC_TARGET")
	text := how
	if failure := o.failure(); failure != "" {
		text += "\n" + failure
	}
	if err := os.WriteFile(o.File(End), []byte(text), 0o600); err != nil {
		return err
	}
	if how == "reboot" {
		return errors.New("the container is rebooting; try again in a moment")
	}
	return nil
}

// outcome is what liblxc says of a first program that did not end with status 0.
var outcome = lazyregexp.New(`Child <\d+> ended on (error|signal) [^(\n]*\((\d+)\)`)

// failure is how the first program failed, "" if it did not. To the processes outside, a
// container that switches itself off looks as if SIGINT had ended it.
func (o Order) failure() string {
	content, err := os.ReadFile(o.File(Log))
	if err != nil || !o.Traced {
		return ""
	}
	all := outcome.FindAllSubmatch(content, -1)
	if len(all) == 0 {
		return ""
	}
	kind, number := string(all[len(all)-1][1]), string(all[len(all)-1][2])
	if kind == "error" {
		return "its init process exited with status " + number
	}
	n, err := strconv.Atoi(number)
	if signal := syscall.Signal(n); err != nil || signal == syscall.SIGINT || signal == syscall.SIGHUP {
		return ""
	}
	return "its init process was killed by signal " + number
}
