package console

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/user"
)

// hangUp is how long a shell may take to end without its terminal.
const hangUp = 5 * time.Second

// shell lets somebody log in on the node.
func (o Options) shell(ctx context.Context, r task.Request, log *task.Log) error {
	if r.Params[keyCommand] == "upgrade" {
		return o.showUpgrade(ctx, r, log)
	}
	argv := []string{"login"}
	if r.User == user.Root { // in person, who has shown that already
		argv = []string{"login", "-f", "root"}
	}
	if o.Login != nil {
		argv = o.Login
	}
	return o.program(ctx, r, log, argv)
}

// inside is what leads into a container, as its cmode says: where it asks for a login, to
// where it writes as it starts, or to a shell without asking.
func (o Options) inside(mode string, vmid uint32) []string {
	to := []string{"--lxcpath", o.Path, "--name", strconv.FormatUint(uint64(vmid), 10)}
	switch mode {
	case "shell":
		return append([]string{"lxc-attach", "--clear-env"}, to...)
	case "console":
		to = append(to, "--tty", "0")
	}
	return append([]string{"lxc-console", "--escape", "-1"}, to...) // no key leaves it
}

// program lets somebody use one at a terminal of its own.
func (o Options) program(ctx context.Context, r task.Request, log *task.Log, argv []string) error {
	master, name, err := pseudoterminal()
	if err != nil {
		return err
	}
	defer master.Close()
	slave, err := os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return err
	}
	cmd, release, err := host.Command{Argv: argv, Env: []string{"TERM=xterm-256color"}}.Terminal(ctx, slave)
	slave.Close() // it has its own
	if err != nil {
		return fmt.Errorf("%s: %w", strings.Join(argv, " "), err)
	}
	defer release()
	err = o.terminal(ctx, r, log, master, func(columns, rows int) error { return setSize(master, columns, rows) })
	master.Close() // the terminal is gone, whoever reads from it
	if e := cmd.Process.Signal(syscall.SIGHUP); e != nil && !errors.Is(e, os.ErrProcessDone) {
		err = errors.Join(err, e)
	}
	end := time.AfterFunc(hangUp, func() { _ = cmd.Process.Kill() }) // it may have ended
	defer end.Stop()
	_ = cmd.Wait() // how a person leaves a shell is no failure
	return err
}

// pseudoterminal opens a new one and returns the name of its other end.
func pseudoterminal() (*os.File, string, error) {
	f, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, "", err
	}
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, "", errors.Join(err, f.Close())
	}
	number := 0
	var failure error
	err = raw.Control(func(fd uintptr) {
		if failure = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0); failure == nil {
			number, failure = unix.IoctlGetInt(int(fd), unix.TIOCGPTN)
		}
	})
	if err = errors.Join(err, failure); err != nil {
		return nil, "", errors.Join(err, f.Close())
	}
	return f, fmt.Sprintf("/dev/pts/%d", number), nil
}

// setSize resizes a pseudoterminal. File.Fd would make its reads block beyond Close.
func setSize(master *os.File, columns, rows int) (failure error) {
	raw, err := master.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Control(func(fd uintptr) {
		failure = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Col: uint16(columns), Row: uint16(rows)})
	})
	return errors.Join(err, failure)
}
