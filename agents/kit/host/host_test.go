package host_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
	"etcpve/fixtures/await"
)

func TestRunTellsWhatTheCommandSaid(t *testing.T) {
	out, err := host.System{}.Run(t.Context(), host.Command{Argv: []string{"cat"}, Stdin: []byte("in")})
	if string(out) != "in" || err != nil {
		t.Errorf("cat: %q, %v", out, err)
	}
	_, err = host.System{}.Run(t.Context(), host.Command{Argv: []string{"ls", "/no such; place"}})
	exit, ok := errors.AsType[*host.ExitError](err)
	if !ok || exit.Code != 2 || !strings.Contains(err.Error(), "no such; place") {
		t.Errorf("ls of nothing: %v", err)
	}
	t.Setenv("PATH", t.TempDir())
	for program, want := range map[string]string{"no-such-program": "no-such-program is not installed", "vgs": "vgs is not installed: apt install lvm2"} {
		_, err = (host.System{}).Run(t.Context(), host.Command{Argv: []string{program}})
		if _, hasRun := errors.AsType[*host.ExitError](err); err == nil || err.Error() != want || hasRun || !errors.Is(err, exec.ErrNotFound) {
			t.Errorf("a program that does not exist: %v; want %s", err, want)
		}
	}
}

func TestRunEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	begin := time.Now()
	_, err := host.System{}.Run(ctx, host.Command{Argv: []string{"sleep", "60"}})
	if !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) > 50*time.Second {
		t.Errorf("after %v: %v", time.Since(begin), err)
	}
}

// slow is a disk that stalls at its first write, for longer than descendants are waited for.
type slow struct{ got int }

func (s *slow) Write(b []byte) (int, error) {
	if s.got == 0 {
		<-time.After(2500 * time.Millisecond)
	}
	s.got += len(b)
	return len(b), nil
}

func TestOutputWaitsForASlowWriter(t *testing.T) {
	t.Parallel()
	var to slow
	_, err := host.System{}.Run(t.Context(), host.Command{Argv: []string{"head", "-c", "60000", "/dev/zero"}, Output: &to})
	if err != nil || to.got != 60000 {
		t.Errorf("%d bytes, %v", to.got, err)
	}
}

func TestWhatAScriptLeavesRunningIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	held, err := os.OpenFile(fifo, os.O_RDWR, 0) // its end is that of what is left
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { held.Close() })
	for name, test := range map[string]struct{ foreign, toWriter, fails bool }{
		"a script":                       {foreign: true},
		"a tool":                         {},
		"a script that writes to a log":  {foreign: true, toWriter: true},
		"a stream that may not be whole": {toWriter: true, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := host.Command{Argv: []string{"sh", "-c", `cat "$0" & echo done`, fifo}, Foreign: test.foreign}
			var written strings.Builder
			if test.toWriter {
				c.Output, c.MergeStderr = &written, true
			}
			out, err := host.System{}.Run(t.Context(), c)
			if got := string(out) + written.String(); got != "done\n" || (err != nil) != test.fails {
				t.Errorf("%q, %v", got, err)
			}
		})
	}
}

// TestACommandEndsWithItsAgent kills a process that runs one.
func TestACommandEndsWithItsAgent(t *testing.T) {
	const asAgent = "HOST_TEST_AGENT"
	if file := os.Getenv(asAgent); file != "" {
		_, err := host.System{}.Run(t.Context(), host.Command{Argv: []string{"sh", "-c", `echo $$ >"$0" && exec sleep 600`, file}})
		t.Fatal(err) // it is killed before
	}
	file := filepath.Join(t.TempDir(), "pid")
	agent := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	agent.Env = append(os.Environ(), asAgent+"="+file)
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	pid := 0
	await.True(t, "the command", func() bool {
		text, _ := os.ReadFile(file)
		n, _ := fmt.Sscanf(string(text), "%d\n", &pid)
		return n == 1
	})
	if err := agent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = agent.Wait() // killed
	await.True(t, "the end of the command", func() bool {
		argv, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty for one that nobody has waited for
		return len(argv) == 0
	})
}

func TestABackgroundJobMayWriteAfterItsScriptHasEnded(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mkfifo(filepath.Join(dir, "go-on"), 0o600); err != nil {
		t.Fatal(err)
	}
	script := `(read line <go-on; head -c 1M /dev/zero && head -c 1M /dev/zero >&2; echo $? >status) &`
	if _, err := (host.System{}).Run(t.Context(), host.Command{Argv: []string{"sh", "-c", script}, Dir: dir, Foreign: true}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "go-on"), []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	await.Equal(t, "the exit status of the job's writes", func() string {
		status, _ := os.ReadFile(filepath.Join(dir, "status"))
		return string(status)
	}, "0\n")
}

func TestRunLimitsOutput(t *testing.T) {
	out, err := host.System{}.Run(t.Context(), host.Command{Argv: []string{"head", "-c", "17M", "/dev/zero"}})
	if err == nil || len(out) != 16<<20 {
		t.Errorf("%d bytes, %v", len(out), err)
	}
}

func TestDetachedProcess(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	p, err := host.System{}.Start(host.Command{Argv: []string{"sleep", "60"}}, log)
	if err != nil {
		t.Fatal(err)
	}
	waited := make(chan error, 1)
	go func() { waited <- p.Wait() }()
	if sid, _ := syscall.Getpgid(p.PID); sid != p.PID {
		t.Errorf("process group %d of process %d", sid, p.PID)
	}
	stale := host.Process{PID: p.PID, Start: p.Start + 1}
	if !host.Proc.Alive(p.Process) || host.Proc.Alive(stale) {
		t.Error("a process is known by its number and start")
	}
	if err := host.Proc.Signal(stale, syscall.SIGKILL); !errors.Is(err, host.ErrGone) {
		t.Errorf("signal to a process of the past: %v", err)
	}
	if argv, err := host.Proc.Argv(p.Process); err != nil || strings.Join(argv, " ") != "sleep 60" {
		t.Errorf("%q, %v", argv, err)
	}
	u, err := host.Proc.Usage(p.Process)
	for err == nil && u.RSS == 0 && u.Age < time.Minute { // it has only just begun
		u, err = host.Proc.Usage(p.Process)
	}
	if err != nil || u.RSS == 0 || u.Age > time.Minute {
		t.Errorf("%+v, %v", u, err)
	}
	if err := host.Proc.Signal(p.Process, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := host.Proc.WaitExit(t.Context(), p.Process); err != nil {
		t.Fatal(err)
	}
	if err := <-waited; err == nil {
		t.Error("a killed process counts as successful")
	}
}

func TestTerminateEndsAProcessThatDiscardsASignal(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	script := `trap 'echo discarded; trap - TERM' TERM; echo ready; while :; do sleep 0.1; done`
	p, err := host.System{}.Start(host.Command{Argv: []string{"sh", "-c", script}}, log)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = host.Proc.Signal(p.Process, syscall.SIGKILL); _ = p.Wait() }()
	output := func() string { text, _ := os.ReadFile(log); return string(text) }
	for deadline := time.Now().Add(time.Minute); output() == "" && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := host.Proc.Terminate(ctx, p.Process); err != nil || output() != "ready\ndiscarded\n" {
		t.Errorf("got %v and the output %q, want the process to end after it has discarded one signal", err, output())
	}
}

func TestProcReadsNamesWithBlanks(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "7"), 0o755); err != nil {
		t.Fatal(err)
	}
	write := func(state string) {
		text := "7 (a ) b) " + state + " 1 7 7 0 -1 0 0 0 0 0 150 50 0 0 20 0 1 0 4242 1000 3 0"
		if err := os.WriteFile(filepath.Join(dir, "7/stat"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("S")
	p, err := host.ProcFS(dir).Find(7)
	if err != nil || p != (host.Process{PID: 7, Start: 4242}) {
		t.Errorf("%v, %v", p, err)
	}
	write("Z")
	if _, err := host.ProcFS(dir).Find(7); !errors.Is(err, host.ErrGone) {
		t.Errorf("a zombie: %v", err)
	}
}

func TestMemoryOfThisMachine(t *testing.T) {
	m, err := host.Proc.Memory()
	if err != nil || m.Total == 0 || m.Available > m.Total {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestScriptReplays(t *testing.T) {
	s := hosttest.New(t, `
		# two steps
		$ qemu-img info '/a b'
		> size: 1
		$ false
		! no
		= 1
	`)
	out, err := s.Run(t.Context(), host.Command{Argv: []string{"qemu-img", "info", "/a b"}})
	if string(out) != "size: 1\n" || err != nil {
		t.Errorf("%q, %v", out, err)
	}
	_, err = s.Run(t.Context(), host.Command{Argv: []string{"false"}})
	if err == nil || err.Error() != "false: exit status 1: no" {
		t.Errorf("%v", err)
	}
}

func TestALockIsOneHoldersAtATime(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock-100.conf")
	release, err := host.Flock(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := host.Flock(short, path); !errors.Is(err, host.ErrLocked) {
		t.Errorf("a second holder: %v", err)
	}
	next := make(chan error, 1)
	go func() {
		release, err := host.Flock(t.Context(), path)
		if err == nil {
			release()
		}
		next <- err
	}()
	release()
	if err := <-next; err != nil {
		t.Errorf("after its release: %v", err)
	}
	if _, err := host.Flock(t.Context(), filepath.Join(path, "below")); err == nil || errors.Is(err, host.ErrLocked) {
		t.Errorf("where no file can be: %v", err)
	}
}

func TestAPIDFileNamesAProcessThatNamesIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "100.pid")
	if _, ok := host.Proc.Behind(file, file); ok {
		t.Error("found by a file that is not there")
	}
	cmd := exec.Command("sh", "-c", "read line", file)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()
	for content, want := range map[string]bool{
		fmt.Sprintln(cmd.Process.Pid): true,
		fmt.Sprintln(os.Getpid()):     false, // has the number, but not that argument
		"none\n":                      false,
	} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if p, ok := host.Proc.Behind(file, file); ok != want || ok && p.PID != cmd.Process.Pid {
			t.Errorf("%q: process %v, %v", content, p, ok)
		}
	}
}

func TestAScriptWithoutItsInterpreterIsExplained(t *testing.T) {
	for first, want := range map[string]string{"#!/bin/sh\r\n": "Windows line endings", "#! /no/python -u\n": "interpreter /no/python does not exist"} {
		script := filepath.Join(t.TempDir(), "hook")
		if err := os.WriteFile(script, []byte(first), 0o755); err != nil {
			t.Fatal(err)
		}
		if _, err := (host.System{}).Run(t.Context(), host.Command{Argv: []string{script}, Foreign: true}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", first, err, want)
		}
	}
}
