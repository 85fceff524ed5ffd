package host

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Confined is the environment variable by which the unit of the agents says that it
// restricts them. What they start would inherit that, so a program that may need more
// gets a service of its own from systemd, with all rights and the mounts of everybody.
const Confined = "PVEAGENT_CONFINED"

// bus is where systemd is asked for one.
const bus = "/run/dbus/system_bus_socket"

// confinedPrograms need no more rights than the agents have. They are called often, and a service
// costs some 20 ms. Programs that create or activate logical volumes are not among them, because
// they load kernel modules.
var confinedPrograms = strings.Fields(`cat ceph chattr dd ebtables ebtables-restore ebtables-save getent gzip ip6tables ip6tables-restore ip6tables-save
	ipset iptables iptables-restore iptables-save iscsi-ls lvextend lvremove lvrename lvs lzop ovs-vsctl
	pvs qemu-img qemu-nbd rpcinfo rrdtool showmount smbclient ssh stat systemctl systemd-run udevadm vgs vgscan xz zstd`)

// apart reports whether a command gets a service of its own.
func (c Command) apart() bool { return !c.isModest() && hasServices() }

// hasServices reports whether this process is confined, and can ask systemd for units.
func hasServices() bool {
	if os.Getenv(Confined) == "" {
		return false
	}
	_, err := os.Stat(bus)
	return err == nil
}

func (c Command) isModest() bool {
	switch c.Argv[0] {
	case "zfs", "zpool": // most of what they do mounts or unmounts
		return len(c.Argv) > 1 && slices.Contains([]string{"get", "list", "send", "status"}, c.Argv[1])
	case "rbd": // loads the kernel's module for a device
		return !slices.Contains(c.Argv, "map") && !slices.Contains(c.Argv, "unmap")
	case "iscsiadm": // loads the kernel's modules, but for sessions that are there
		return slices.Contains(c.Argv, "session")
	}
	return slices.Contains(confinedPrograms, c.Argv[0])
}

// service returns the command that has systemd run c, and the name of its unit. A
// program that is not there is left for the error that it gives.
func (c Command) service(kind string, options ...string) (argv []string, unit string) {
	program, err := exec.LookPath(c.Argv[0])
	if err != nil {
		return c.Argv, ""
	}
	mask := Private
	if c.Foreign {
		mask = Usual
	}
	unit = "pveagent-" + kind + "-" + strings.ToLower(rand.Text()) + ".service"
	argv = []string{
		"systemd-run", "--quiet", "--collect", "--unit=" + unit, "--description=" + filepath.Base(program) + " for pveagent", "--setenv=PATH",
		fmt.Sprintf("--property=UMask=%04o", mask),
		"--property=KillMode=process",       // what a program leaves running stays
		"--property=DefaultDependencies=no", // guests are shut down while the node goes, too
		"--property=RefuseManualStop=yes",   // "systemctl restart 'pve*'" would end a guest, or repeat a command
		"--property=LogLevelMax=notice",     // that it was started is no news
	}
	if c.Dir != "" {
		argv = append(argv, "--working-directory="+c.Dir)
	}
	argv = append(argv, options...)
	if c.Confine == nil {
		argv = append(argv, "--", program)
	} else {
		self, _ := os.Executable() // without /proc, systemd refuses the empty name
		argv = append(argv, "--setenv="+c.confinement().Environment(), "--", self, program)
	}
	for _, arg := range c.Argv[1:] {
		argv = append(argv, strings.ReplaceAll(arg, "$", "$$")) // systemd would put variables in
	}
	return argv, unit
}

// quoted is what stands for a character between the quotes of a file of variables.
var quoted = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")

// environment returns the options by which the service of c gets its variables, until release is
// called. They may hold passwords, and everybody may ask systemd for the options of a service: so
// they are in a file that only this process has.
func (c Command) environment() (options []string, release func(), err error) {
	if len(c.Env) == 0 {
		return nil, func() {}, nil
	}
	fd, err := unix.MemfdCreate("environment", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, nil, os.NewSyscallError("memfd_create", err)
	}
	f := os.NewFile(uintptr(fd), "environment")
	for _, variable := range c.Env {
		name, value, _ := strings.Cut(variable, "=")
		if _, err := fmt.Fprintf(f, "%s=\"%s\"\n", name, quoted.Replace(value)); err != nil {
			f.Close()
			return nil, nil, err
		}
	}
	return []string{fmt.Sprintf("--property=EnvironmentFile=/proc/%d/fd/%d", os.Getpid(), fd)}, func() { f.Close() }, nil
}

// Terminal starts c as a new session at a terminal, where it is not restricted as the agents
// are. It is hung up on when ctx ends. Release is to be called after Wait.
func (c Command) Terminal(ctx context.Context, terminal *os.File) (cmd *exec.Cmd, release func(), err error) {
	c.Foreign = true
	argv, release := c.Argv, func() {}
	if c.apart() {
		var options []string
		if options, release, err = c.environment(); err != nil {
			return nil, nil, err
		}
		argv, _ = c.service("shell", append(options, "--pty", "--wait", "--service-type=exec")...)
	}
	cmd = c.direct(ctx, argv)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGHUP) }
	cmd.WaitDelay = 0
	if err := c.onThread(cmd.Start); err != nil {
		release()
		return nil, nil, err
	}
	return cmd, release, nil
}

// attached has systemd run c with the files of this process, and end it with ctx. The unit
// is named after this process, for KillOrphanedServices.
func (c Command) attached(ctx context.Context) (cmd *exec.Cmd, release func(), err error) {
	options, release, err := c.environment()
	if err != nil {
		return nil, nil, err
	}
	argv, unit := c.service(fmt.Sprint("run-", os.Getpid()), append(options, "--pipe", "--wait", "--service-type=exec")...)
	cmd = c.direct(ctx, argv)
	cmd.Cancel = func() error {
		if unit != "" {
			_ = exec.Command("systemctl", "kill", "--kill-who=main", "--signal=KILL", unit).Run() // it may have ended
		}
		return cmd.Process.Kill()
	}
	return cmd, release, nil
}
