// Package backend runs the programs that serve a device of a VM from outside
// its QEMU: the server of a shared directory, and those of package tpm.
//
// It finds one that an interrupted start left
// behind, by its pid file and the socket among its arguments. Each ends by
// itself when QEMU hangs up. The package never restarts one: a device whose
// server died stays dead until its guest is started again.
package backend

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/qemu/machine/cmdline"
)

// Waits for a program to end, and to listen.
const (
	endWait    = 5 * time.Second
	listenWait = 10 * time.Second
)

// servers of shared directories, the one written in Rust first.
var servers = []string{"/usr/libexec/virtiofsd", "/usr/lib/virtiofsd", "/usr/lib/qemu/virtiofsd"}

// Share starts the server of a directory.
func Share(ctx context.Context, s cmdline.Share, log string) error {
	i := slices.IndexFunc(servers, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
	if i < 0 {
		return errors.New("virtiofsd is not installed on this node")
	}
	if err := Stop(ctx, s.Socket); err != nil {
		return err
	}
	return Start(ctx, append([]string{servers[i]}, arguments(s, strings.Contains(servers[i], "/qemu/"))...), s.Socket, log)
}

// Start starts a program that outlives the agent, and waits until it has made its socket.
func Start(ctx context.Context, argv []string, socket, log string) error {
	// setsid lets it go at once, so that it is nobody's child to be waited for.
	started, err := host.System{}.Start(host.Command{Argv: append([]string{"setsid", "--fork"}, argv...)}, log)
	if err != nil {
		return err
	}
	if err := started.Wait(); err != nil {
		return fmt.Errorf("setsid: %w", err)
	}
	if err := AwaitSocket(ctx, socket); err != nil {
		return fmt.Errorf("%w: %s", err, lastLine(log))
	}
	return nil
}

// lastLine is what a program said last.
func lastLine(log string) string {
	content, err := os.ReadFile(log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(content)), "\n")
	return lines[len(lines)-1]
}

// arguments are those of the server of QEMU itself, or of its successor.
func arguments(s cmdline.Share, qemu bool) (args []string) {
	if !qemu {
		args = []string{"--shared-dir", s.Dir, "--socket-path", s.Socket, "--cache", s.Cache, "--announce-submounts"}
		for _, o := range []struct {
			name string
			on   bool
		}{{"--allow-direct-io", s.DirectIO}, {"--xattr", s.XAttr}, {"--posix-acl", s.ACL}, {"--inode-file-handles=prefer", s.FileHandles}} {
			if o.on {
				args = append(args, o.name)
			}
		}
		return args
	}
	cache := s.Cache
	if cache == "metadata" || cache == "never" {
		cache = "none" // the nearest it knows
	}
	return []string{"--socket-path=" + s.Socket, "-o", "source=" + s.Dir, "-o", "cache=" + cache, "-o", "announce_submounts",
		"-o", either("xattr", "no_xattr", s.XAttr), "-o", either("posix_acl", "no_posix_acl", s.ACL),
		"-o", either("allow_direct_io", "no_allow_direct_io", s.DirectIO), "-f"}
}

func either(yes, no string, which bool) string {
	if which {
		return yes
	}
	return no
}

// AwaitSocket waits until a program has made its socket.
func AwaitSocket(ctx context.Context, socket string) error {
	ctx, cancel := context.WithTimeout(ctx, listenWait)
	defer cancel()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for {
		if _, err := os.Stat(socket); err == nil {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("the helper program %s did not open its socket: %w", socket, ctx.Err())
		}
	}
}

// Stop ends the program behind a socket, if one is there, and removes the socket.
func Stop(ctx context.Context, socket string) error {
	escaped := strings.ReplaceAll(strings.TrimPrefix(socket, "/"), "/", ".")
	for _, file := range []string{socket + ".pid", filepath.Join("/var/run/virtiofsd", escaped+".pid")} {
		p, ok := host.Proc.Behind(file, socket)
		if !ok {
			continue
		}
		wait, cancel := context.WithTimeout(ctx, endWait)
		err := host.Proc.Terminate(wait, p)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: process %d does not exit: %w", socket, p.PID, err)
		}
	}
	for _, file := range []string{socket, socket + ".pid"} { // which a confined program may not remove
		if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
