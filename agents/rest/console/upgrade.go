package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/proxy"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/lazyregexp"
)

// upgradeTask is the type of the task that has the log and the result of a package upgrade.
const upgradeTask = "aptupgrade"

// keyStarted is noted by that task when consoles can attach to the upgrade.
const keyStarted = "started"

// The commands of an upgrade. The unattended one keeps edited configuration files, removes no package,
// and leaves it to the packages to restart services.
const (
	interactiveUpgrade = "apt-get dist-upgrade"
	unattendedUpgrade  = "env DEBIAN_FRONTEND=noninteractive APT_LISTCHANGES_FRONTEND=none NEEDRESTART_MODE=l apt-get --yes --no-remove " +
		"-o DPkg::Lock::Timeout=600 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold dist-upgrade"
)

// upgradePoll is how often the output of an upgrade is checked for more.
const upgradePoll = 50 * time.Millisecond

// startUpgrade runs the command $1 at a terminal that script(1) holds, in a session of its own. So
// it outlives its consoles, and the agent too, which the upgrade itself may restart. The lock on
// "running" is held until "status" has the exit status.
const startUpgrade = `set -e; exec 9>running; flock --wait 10 9
rm -f status tty input output; mkfifo -m 600 input; : >output
setsid --fork sh -c 'SHELL=/bin/sh script -qefc "$0" /dev/null <>input >>output 2>&1 9>&-; echo $? >status' \
	"tty >tty; stty cols 100 rows 30; cd /; exec $1" </dev/null >/dev/null 2>&1`

func (o Options) upgradeFile(name string) string { return filepath.Join(o.Run, "upgrade", name) }

// tryLock returns nil if another process or task holds the lock on a file.
func tryLock(path string, how int) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err = unix.Flock(int(f.Fd()), how|unix.LOCK_NB); err == nil {
		return f, nil
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = nil
	}
	return nil, errors.Join(err, f.Close())
}

func isLocked(path string) (bool, error) {
	f, err := tryLock(path, unix.LOCK_SH)
	if f == nil {
		return err == nil, err
	}
	return false, f.Close()
}

// ensureUpgrade starts an upgrade unless one is running, and a task for it unless it has one.
func (o Options) ensureUpgrade(ctx context.Context, user string) error {
	if err := os.MkdirAll(o.upgradeFile(""), 0o700); err != nil {
		return err
	}
	release, err := host.Flock(ctx, o.upgradeFile("starting"))
	if err != nil {
		return err
	}
	defer release()
	if followed, err := isLocked(o.upgradeFile("followed")); followed || err != nil {
		return err
	}
	_, err = task.Asking{Tree: o.Tree, Node: o.Node}.Begin(ctx, task.Request{Type: upgradeTask, User: user, Params: map[string]string{}}, keyStarted)
	return err
}

// upgrade is the task: it starts apt-get unless that is still running, logs its output and returns its result.
func (o Options) upgrade(ctx context.Context, r task.Request, log *task.Log) error {
	followed, err := tryLock(o.upgradeFile("followed"), unix.LOCK_EX)
	if followed == nil {
		return errors.Join(err, errors.New("another task is following the upgrade of this node"))
	}
	defer followed.Close()
	command := interactiveUpgrade
	if r.Params["unattended"] == "1" {
		command = unattendedUpgrade
	}
	if err := o.startApt(ctx, command); err != nil {
		return err
	}
	output, err := o.attachToUpgrade(ctx)
	if err != nil {
		return err
	}
	defer output.Close()
	if err := log.Keep(keyStarted, "1"); err != nil {
		return err
	}
	for lines, more := bufio.NewReader(output), true; more; {
		line, err := lines.ReadString('\n')
		if more = err == nil; more || line != "" {
			log.Printf("%s", visibleText(line))
		}
	}
	if ctx.Err() != nil {
		log.Printf("apt-get keeps running; open the upgrade again to answer or interrupt it")
		return ctx.Err()
	}
	status, err := os.ReadFile(o.upgradeFile("status"))
	if err != nil {
		return fmt.Errorf("apt-get dist-upgrade was killed: %w", err)
	}
	if code := strings.TrimSpace(string(status)); code != "0" {
		return fmt.Errorf("apt-get dist-upgrade: exit status %s", code)
	}
	return nil
}

func (o Options) startApt(ctx context.Context, command string) error {
	if running, err := isLocked(o.upgradeFile("running")); running || err != nil {
		return err
	}
	environment, err := proxy.Environment(o.Tree)
	if err != nil {
		return err
	}
	_, err = host.System{}.Run(ctx, host.Command{Argv: []string{"sh", "-c", startUpgrade, "sh", command},
		Dir: o.upgradeFile(""), Env: append(environment, "TERM=xterm-256color"), Foreign: true})
	return err
}

var escapeSequence = lazyregexp.New(`\x1b(\[[0-?]*[ -/]*[@-~]|[()].|.)`)

// visibleText is what a terminal shows of a line after progress indicators have overwritten it.
func visibleText(line string) string {
	line = strings.TrimRight(escapeSequence.ReplaceAllString(line, ""), "\r\n")
	return line[strings.LastIndexByte(line, '\r')+1:]
}

// showUpgrade serves a console with the upgrade's output from its start, and passes on what is typed.
func (o Options) showUpgrade(ctx context.Context, r task.Request, log *task.Log) error {
	u, err := o.attachToUpgrade(ctx)
	if err != nil {
		return err
	}
	defer u.Close()
	return o.terminal(ctx, r, log, u, u.resize)
}

// An upgradeTerminal is one of any number of connections to the terminal of the upgrade.
type upgradeTerminal struct {
	options       Options
	output, input *os.File
	done          <-chan struct{}
	closed        atomic.Bool
}

func (o Options) attachToUpgrade(ctx context.Context) (*upgradeTerminal, error) {
	output, err := os.Open(o.upgradeFile("output"))
	if err != nil {
		return nil, err
	}
	input, err := os.OpenFile(o.upgradeFile("input"), os.O_RDWR, 0) // which does not wait for a reader
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	return &upgradeTerminal{options: o, output: output, input: input, done: ctx.Done()}, nil
}

// Read waits for more output until the upgrade has ended.
func (u *upgradeTerminal) Read(p []byte) (int, error) {
	for !u.closed.Load() {
		running, err := isLocked(u.options.upgradeFile("running")) // first, so that the last output is not missed
		if err != nil {
			return 0, err
		}
		if n, err := u.output.Read(p); !errors.Is(err, io.EOF) || !running {
			return n, err
		}
		select {
		case <-u.done:
			return 0, io.EOF
		case <-time.After(upgradePoll):
		}
	}
	return 0, io.EOF
}

func (u *upgradeTerminal) Write(p []byte) (int, error) { return u.input.Write(p) }

func (u *upgradeTerminal) Close() error {
	if u.closed.Swap(true) {
		return nil
	}
	return errors.Join(u.output.Close(), u.input.Close())
}

// resize does nothing while the upgrade has no terminal: once it has ended, the name may be another's.
func (u *upgradeTerminal) resize(columns, rows int) error {
	name, _ := os.ReadFile(u.options.upgradeFile("tty"))
	if running, err := isLocked(u.options.upgradeFile("running")); !running {
		return err
	}
	tty, err := os.OpenFile(strings.TrimSpace(string(name)), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil
	}
	defer tty.Close()
	return setSize(tty, columns, rows)
}
