// Package policy runs the checks in priv/policy on a transaction; see etcpve-policy(7).
//
// The checks are files of the tree, so every node has the same ones and only root can install
// them. They are run from memory, because the daemon must not read its own mount. Single saves
// never come here, so a check cannot stop the agents.
package policy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/cfs/layout"
	"etcpve/cfs/tree"
)

// Dir holds the checks, relative to the tree.
const Dir = "priv/policy"

// TimeLimit is how long the checks of a transaction may take. They run in parallel.
const TimeLimit = 10 * time.Second

// maxOutput is how much of a check's output becomes its reason, in bytes.
const maxOutput = 4 << 10

// A Check is an installed executable.
type Check struct {
	Name    string
	Program []byte
}

// A Transaction is what a check gets to see.
type Transaction struct {
	Author, Message string
	Before, After   string            // directories with the whole tree
	Files           map[string][]byte // the changed files; nil content for a removed one
	Changes, Diff   string
}

// Installed returns the checks of a tree.
func Installed(t *tree.Tree) (checks []Check) {
	dir, exists := t.Lookup(Dir)
	if !exists || !dir.Dir {
		return nil
	}
	for _, e := range t.List(dir.Inode) {
		if file, _ := t.Lookup(layout.Join(Dir, e.Name)); len(file.Data) > 0 && !strings.HasPrefix(e.Name, ".") && !layout.IsTemporary(e.Name) {
			checks = append(checks, Check{e.Name, file.Data})
		}
	}
	return checks
}

// Run returns the reasons of the checks that refuse a transaction. A check that fails to run or
// exceeds the time limit refuses it too. No check is asked about its own removal or replacement,
// and none about a transaction that changes only checks.
func Run(ctx context.Context, checks []Check, t Transaction) error {
	onlyChecks := true
	for path := range t.Files {
		onlyChecks = onlyChecks && strings.HasPrefix(path, Dir+"/")
	}
	if onlyChecks {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, TimeLimit)
	defer cancel()
	refusals := make([]error, len(checks))
	var running sync.WaitGroup
	for i, c := range checks {
		if _, isReplaced := t.Files[layout.Join(Dir, c.Name)]; !isReplaced {
			running.Go(func() { refusals[i] = c.run(ctx, t) })
		}
	}
	running.Wait()
	return errors.Join(refusals...)
}

func (c Check) run(ctx context.Context, t Transaction) error {
	path := layout.Join(Dir, c.Name)
	output, err := c.execute(ctx, t)
	_, hasExited := errors.AsType[*exec.ExitError](err)
	switch output = strings.TrimSpace(strings.ToValidUTF8(output, "")); {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("%s: the check exceeded the time limit of %s", path, TimeLimit)
	case !hasExited || output == "":
		return fmt.Errorf("%s: %w", path, err)
	}
	return errors.New(path + ": " + strings.ReplaceAll(output, "\n", "\n"+path+": "))
}

func (c Check) execute(ctx context.Context, t Transaction) (string, error) {
	var files []*os.File
	for _, content := range []string{t.Changes, string(c.Program), t.Diff} {
		f, err := inMemory(content)
		if err != nil {
			return "", err
		}
		defer f.Close()
		files = append(files, f)
	}
	// The shell changes the directory. Between fork and exec the daemon could not answer for its mount.
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", `cd "$PVE_DIR" && exec /proc/self/fd/3`, c.Name)
	cmd.Env = []string{
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", "PVE_DIR=" + t.After, "PVE_BEFORE=" + t.Before,
		"PVE_AUTHOR=" + t.Author, "PVE_MESSAGE=" + strings.ReplaceAll(t.Message, "\x00", ""), "PVE_DIFF=/proc/self/fd/4",
	}
	output := &firstBytes{}
	cmd.Stdin, cmd.ExtraFiles, cmd.Stdout, cmd.Stderr = files[0], files[1:], output, output
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Second
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) { // it has accepted, and left a child behind that holds its output
		_ = cmd.Cancel() // the child may have ended meanwhile
		err = nil
	}
	return string(*output), err
}

// inMemory returns an executable file that is in no file system.
func inMemory(content string) (*os.File, error) {
	fd, err := unix.MemfdCreate("policy", unix.MFD_CLOEXEC|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3 all such files are executable
		fd, err = unix.MemfdCreate("policy", unix.MFD_CLOEXEC)
	}
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	f := os.NewFile(uintptr(fd), "policy")
	if _, err := f.WriteAt([]byte(content), 0); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// firstBytes keeps the beginning of what is written to it.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxOutput-len(*b))]...)
	return len(p), nil
}
