package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/sparse"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/kit/wait"
	"etcpve/agents/storage"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// copy sends a volume that nobody writes to, and returns its name there.
func (s *sending) copy(ctx context.Context, c cargo) (string, error) {
	at, err := s.Catalog.Locate(c.volume)
	if err != nil {
		return "", err
	}
	forms, err := s.Catalog.Streams(c.volume, storage.Stream{})
	if err == nil && len(forms) == 0 {
		err = errors.New("its storage cannot export it in a format that the target can import")
	}
	if err == nil {
		err = s.Catalog.ActivateVolumes(ctx, "", c.volume)
	}
	var bytes int64
	if err == nil {
		bytes, err = s.Catalog.Size(ctx, c.volume)
	}
	if err != nil {
		return "", err
	}
	r, err := s.line.ask(ctx, command{
		Cmd: cmdImport, Storage: c.storage, Format: at.Volume.Format, VolumeName: s.nameThere(at.Volume.File),
		ExportFormats: strings.Join(forms, ","), AllowRename: 1, Sparse: s.sparse,
	})
	if err != nil {
		return "", err
	}
	conn, err := s.dial(ctx, r.Socket)
	if err != nil {
		return "", err
	}
	s.Log.Printf("copying '%s' to storage '%s' (%s)", c.volume, c.storage, r.Format)
	err = sparse.Send(tunnel.Paced(ctx, conn, s.limit), s.sparse != 0, func(to io.Writer) error {
		return s.Catalog.Export(ctx, c.volume, storage.Stream{Format: r.Format}, s.Log.Meter("").Writer(to, bytes))
	})
	// That it was closed in order says that all of it has come.
	if err == nil {
		err = conn.Close()
	} else {
		err = errors.Join(err, conn.Break())
	}
	made, e := s.awaitImport(ctx)
	return made, errors.Join(err, e)
}

// nameThere is what a volume may be called: names hold the VMID.
func (s *sending) nameThere(file string) string {
	vmid := s.Text("target-vmid")
	if vmid == "" {
		return file
	}
	return strings.Replace(file, fmt.Sprintf("-%d-", s.VMID), "-"+vmid+"-", 1)
}

// askAgain is how long to wait before the next question whether a volume has come.
const askAgain = 200 * time.Millisecond

// awaitImport waits until a volume has come, and returns its name.
func (s *sending) awaitImport(ctx context.Context) (string, error) {
	for {
		r, err := s.line.ask(ctx, command{Cmd: cmdImported})
		switch {
		case err != nil:
			return "", err
		case r.Status == importComplete:
			return r.Volume, nil
		case r.Status != importPending:
			return "", fmt.Errorf("disk import failed: %s", strings.TrimSpace(r.Message))
		}
		if err := wait.Sleep(ctx, askAgain); err != nil {
			return "", err
		}
	}
}

// blank has a volume made that QEMU will fill.
func (s *sending) blank(ctx context.Context, c cargo) (string, error) {
	at, err := s.Catalog.Locate(c.volume)
	if err != nil {
		return "", err
	}
	bytes, err := s.Catalog.Size(ctx, c.volume)
	if err != nil {
		return "", err
	}
	v, err := guest.ParseVolume(s.Kind, c.key, s.p.config.Main.Get(c.key))
	if err != nil {
		return "", err
	}
	options := map[string]any{"interface": v.Bus, "index": v.Index}
	for name, value := range v.Options {
		if name != "format" && name != schema.Unread {
			options[name] = value
		}
	}
	options["size"] = bytes
	r, err := s.line.ask(ctx, command{Cmd: cmdDisk, Storage: c.storage, Format: at.Volume.Format, Drive: options})
	s.fills[c.key] = drive{Volume: r.Volume, Text: r.Drive}
	return r.Volume, err
}

// firewall is the guest's file of rules, "" if it has none.
func (s *sending) firewall(ctx context.Context) (string, error) {
	text, err := s.Read(ctx, layout.FirewallPath(s.VMID))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// live hands a running guest over. When it returns, the guest stands still here and
// waits there, the same in memory and on disk.
func (s *sending) live(ctx context.Context) error {
	paused, err := s.verbs.Live.Paused(ctx, s.Job)
	if err == nil {
		err = s.Keep(keyRan, map[bool]string{true: "0", false: "1"}[paused])
	}
	if err != nil {
		return err
	}
	there, err := s.wake(ctx)
	if err != nil {
		return err
	}
	t := Transfer{Config: s.p.config, Drives: slices.Sorted(maps.Keys(s.fills)), Limit: s.limit, Memory: s.joiner(there.Address)}
	if len(s.fills) > 0 {
		t.Disks = s.joiner(there.Sockets[0])
	}
	if err := s.verbs.Live.Send(ctx, s.Job, t); err != nil || len(s.fills) == 0 {
		return err
	}
	_, err = s.line.ask(ctx, command{Cmd: cmdCloseDisk})
	return err
}

// wake has a QEMU started there that has the hardware of this one, and returns where
// it listens.
func (s *sending) wake(ctx context.Context) (*listening, error) {
	on := s.p.hardware
	r, err := s.line.ask(ctx, command{Cmd: cmdStart,
		Start:   &startParams{StateFile: "unix", SkipLock: 1, Machine: on.Machine, CPU: on.CPU, HostMTU: on.HostMTU},
		Migrate: &migrateParams{From: s.Node, Type: "websocket", RemoteNode: s.node, NBDVersion: 1, NBD: s.fills},
	})
	if err != nil {
		return nil, err
	}
	if r.Migrate == nil || r.Migrate.Proto != "unix" || len(s.fills) > 0 && len(r.Migrate.Sockets) == 0 {
		return nil, errors.New("only UNIX sockets are supported for remote migration")
	}
	return r.Migrate, nil
}

// joiner connects QEMU with a socket there.
func (s *sending) joiner(socket string) func(context.Context, net.Conn) error {
	return func(ctx context.Context, local net.Conn) error {
		conn, err := s.dial(ctx, socket)
		if err != nil {
			return err
		}
		defer conn.Close()
		return tunnel.Join(conn, local)
	}
}

// finish makes the guest the other cluster's: that of a guest that ran by letting it go
// on there. What fails afterwards is the other cluster's to complete.
func (s *sending) finish(ctx context.Context) error {
	rest := []string{cmdUnlock, cmdQuit}
	switch {
	case s.p.restart && s.IsStopRequested():
		s.Log.Printf("%s is not started again, because it was asked to stop meanwhile", s.Name())
	case s.p.restart:
		ctx = context.WithoutCancel(ctx) // between the two commands, the guest would be off in both clusters
		rest = []string{cmdUnlock, cmdStart, cmdQuit}
		if err := s.Keep(keyStart, "1"); err != nil {
			return err
		}
	case s.Text(keyRan) == "1":
		rest = []string{cmdResume, cmdUnlock, cmdQuit}
	}
	if err := s.Keep(keyPhase, handed); err != nil {
		return errors.Join(err, s.Keep(keyPhase, leaving)) // nobody was told anything
	}
	if _, err := s.line.ask(ctx, command{Cmd: rest[0]}); err != nil {
		if _, ok := errors.AsType[refusal](err); ok { // it is not there
			err = errors.Join(err, s.Keep(keyPhase, leaving))
		}
		return err
	}
	if err := s.Keep(keyPhase, there); err != nil {
		return err
	}
	s.trim(ctx)
	for _, cmd := range rest[1:] {
		_, err := s.line.ask(ctx, command{Cmd: cmd})
		if err != nil {
			s.Log.Warnf("remote: %s", err)
		}
		_, isRefused := errors.AsType[refusal](err)
		if isAnswered := err == nil || isRefused; cmd == cmdStart && isAnswered {
			if err := s.Keep(keyStart, ""); err != nil {
				return err
			}
		}
	}
	return nil
}

// trim lets the guest tell which blocks it does not use, if it is to do so after a copy.
func (s *sending) trim(ctx context.Context) {
	agent, err := s.p.config.Main.Values(layout.QEMU, "agent")
	if trims, _ := schema.ParseBool(agent["fstrim_cloned_disks"]); err != nil || !trims || s.Text(keyRan) != "1" {
		return
	}
	if _, err := s.line.ask(ctx, command{Cmd: cmdTrim}); err != nil {
		s.Log.Warnf("%s", err)
	}
}
