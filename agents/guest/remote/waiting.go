package remote

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/power"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// The endings of the sockets of an incoming guest, after its VMID. Proxmox VE insists on the last two.
const (
	commandSocket = ".mtunnel"
	volumeSocket  = ".storage"
	memorySocket  = ".migrate"
	diskSocket    = "_nbd.migrate"
)

// socket is where a task listens for the API to connect the other cluster.
func (v Verbs) socket(vmid uint32, ending string) string {
	return filepath.Join(v.RunDir, fmt.Sprint(vmid, ending))
}

// start starts a QEMU that waits for the state of the guest.
func (s *session) start(ctx context.Context, c command) (reply, error) {
	switch {
	case s.config == nil || c.Start == nil:
		return reply{}, errors.New("the source cluster has not sent the incoming guest's configuration yet")
	case s.waiting != nil:
		return reply{}, errors.New("the incoming guest is already running on the target node")
	case s.unknown != nil:
		return reply{}, fmt.Errorf("the VM's hardware might differ here, because this release does not know all of the setting '%s' (%s); "+
			"remove that on the source, or migrate the VM while it is stopped", s.unknown.Place.Key, s.unknown.Place.Message)
	}
	if err := c.Start.check(); err != nil {
		return reply{}, err
	}
	if err := s.recordRunningLayout(ctx, c.Start.Machine, c.Start.CPU); err != nil {
		return reply{}, err
	}
	if err := s.Keep(keyStarted, "1"); err != nil {
		return reply{}, err
	}
	w, err := s.verbs.Live.Start(ctx, s.Job, s.config, guestkit.Hardware{Machine: c.Start.Machine, CPU: c.Start.CPU, HostMTU: c.Start.HostMTU}, s.sizes)
	if err != nil {
		return reply{}, err
	}
	s.waiting = &w
	ctx, s.cancelRelays = context.WithCancel(ctx)
	memory, disks := s.verbs.socket(s.VMID, memorySocket), s.verbs.socket(s.VMID, diskSocket)
	r := reply{Migrate: &listening{Proto: "unix", Address: memory}, Drives: map[string]drive{}}
	for _, key := range slices.Sorted(maps.Keys(s.fills)) {
		r.Drives[key] = drive{Text: s.fills[key].Text, URI: fmt.Sprintf("nbd:unix:%s:exportname=%s", disks, w.Exports[key])}
	}
	if len(s.fills) > 0 {
		r.Migrate.Sockets = []string{disks}
		err = s.relay(ctx, disks, w.Disks)
	}
	return r, errors.Join(err, s.relay(ctx, memory, w.Memory))
}

// firstUnknown returns the first problem among the current settings of a configuration. Those of meta do
// not count: it is the place for notes that have no effect.
func firstUnknown(kind layout.Kind, text string) *guest.Problem {
	current, _, _ := strings.Cut(text, "\n[")
	_, problems := guest.Parse(kind, 0, current)
	for _, p := range problems {
		if p.Place.Key != "meta" {
			return p
		}
	}
	return nil
}

// relay gives each connection of a socket to join, until ctx ends.
func (s *session) relay(ctx context.Context, path string, join func(context.Context, net.Conn) error) error {
	l, err := s.listen(path)
	if err != nil {
		return err
	}
	s.relays.Go(func() {
		<-ctx.Done()
		l.Close()
	})
	s.relays.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			s.relays.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { conn.Close() })()
				_ = join(ctx, conn) // the source reports a broken connection, and endRelays a failed load
			})
		}
	})
	return nil
}

// endRelays closes the ways into the QEMU that waits. It returns why that could not load the guest's state.
func (s *session) endRelays(ctx context.Context) (failure error) {
	if s.waiting == nil {
		return nil
	}
	failure = s.waiting.Failure(ctx)
	s.cancelRelays()
	s.relays.Wait()
	s.waiting = nil
	return failure
}

// resume lets the guest go on here. From then on the guest is this cluster's.
func (s *session) resume(ctx context.Context) error {
	if err := s.verbs.Live.Loaded(ctx, s.Job); err != nil {
		return err
	}
	if err := s.own(power.Running); err != nil {
		return err
	}
	if err := s.verbs.Live.TakeOver(ctx, s.Job, true); err != nil {
		s.Log.Warnf("%s", err) // the agent will do it
	}
	return nil
}

// discard ends the QEMU that waits here. If that could not load the state, discard fails with QEMU's
// reason: it is the only answer that Proxmox VE asks for after such a failure, and shows.
func (s *session) discard(ctx context.Context) error {
	if s.Text(keyStarted) != "1" || s.Text(keyArrived) != "" {
		return nil
	}
	failure := s.endRelays(ctx)
	if err := s.verbs.Live.Discard(ctx, s.Job); err != nil {
		return errors.Join(failure, err)
	}
	return errors.Join(failure, s.Keep(keyStarted, "0"))
}
