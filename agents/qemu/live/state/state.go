// Package state saves a running VM's memory and device state into a volume, and loads it again.
//
// It serves QEMU's migration stream on a socket, so any file or device can hold it. The guest runs
// while its memory is copied and pauses only for the last pages; at that point the caller can
// snapshot the disks.
package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/wait"
	"etcpve/agents/qemu/live/monitor"
)

// A Talker runs one QMP command against a QEMU.
type Talker func(ctx context.Context, command string, args map[string]any, result any) error

// poll is how often QEMU is asked how far it is.
const poll = 30 * time.Millisecond

// PollInterval returns how long to wait before QEMU is asked again about a migration that has a number of
// bytes left. Near the end it is short, because the guest is paused until the answer is acted on.
func PollInterval(remaining int64) time.Duration {
	if remaining > 256<<20 {
		return poll
	}
	return 5 * time.Millisecond
}

// downtime is how many milliseconds the last pages may take, for which the guest is paused.
const downtime = 30

// roomMargin is how many bytes of a device are kept for the devices' state, and for what is sent between two polls.
const roomMargin = 300 << 20

// maxRounds is how often memory that changed again is sent while the guest runs.
// Then it is stopped: a guest that changes memory faster than the volume takes
// it would never end, and a volume has room for about two times its memory.
const maxRounds = 4

// unlimited is a bandwidth, in bytes per second, that no volume has.
const unlimited = int64(1) << 50

// A Saving is a state on its way into a volume.
type Saving struct {
	talk    Talker
	socket  string
	ran     bool          // the guest ran before
	stopped bool          // by this package, because its memory changed too fast
	room    int64         // bytes of the volume if it is a device; 0 for a file, which grows
	ended   chan struct{} // closed when QEMU has hung up
	copied  chan error    // when the state is on disk
	close   func()
}

// Begin starts to save and returns when the guest stands still and its disks are
// at hand. Then either Finish or Cancel has to be called. The socket must not
// exist; to is a file or device.
func Begin(ctx context.Context, talk Talker, socket, to string) (*Saving, error) {
	var status struct{ Running bool }
	if err := talk(ctx, "query-status", nil, &status); err != nil {
		return nil, err
	}
	s := &Saving{talk: talk, socket: socket, ran: status.Running}
	if err := s.serve(to); err != nil {
		return nil, err
	}
	err := s.start(ctx)
	if err == nil {
		err = s.await(ctx, "pre-switchover")
	}
	if err != nil {
		return nil, errors.Join(err, s.Cancel(context.WithoutCancel(ctx)))
	}
	return s, nil
}

// serve takes the stream of one connection into a file.
func (s *Saving) serve(to string) error {
	file, err := os.OpenFile(to, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	listener, err := listen(s.socket)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	if info, err := file.Stat(); err == nil && !info.Mode().IsRegular() {
		s.room = deviceSize(file)
	}
	s.ended, s.copied = make(chan struct{}), make(chan error, 1)
	s.close = func() { listener.Close() }
	go func() {
		conn, err := listener.Accept()
		listener.Close()
		if err == nil {
			err = writeOut(fileVolume{file}, conn)
			conn.Close()
		}
		close(s.ended)
		if err == nil {
			err = file.Sync()
		}
		s.copied <- errors.Join(err, file.Close())
	}()
	return nil
}

// deviceSize returns the bytes of a block device, or 0 if it does not tell them.
func deviceSize(device *os.File) int64 {
	size, _ := unix.IoctlGetInt(int(device.Fd()), unix.BLKGETSIZE64)
	return int64(size)
}

func listen(socket string) (net.Listener, error) {
	if err := os.Remove(socket); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	return net.Listen("unix", socket)
}

func (s *Saving) start(ctx context.Context) error {
	if err := Prepare(ctx, s.talk); err != nil {
		return err
	}
	return s.talk(ctx, "migrate", map[string]any{"uri": "unix:" + s.socket}, nil)
}

// Prepare sets what a stream needs.
func Prepare(ctx context.Context, talk Talker) error {
	err := talk(ctx, "migrate-set-capabilities", map[string]any{"capabilities": []map[string]any{
		{"capability": "pause-before-switchover", "state": true},
		{"capability": "multifd", "state": false}, // which a migration may have left
	}}, nil)
	if err != nil {
		return err
	}
	return talk(ctx, "migrate-set-parameters", map[string]any{"max-bandwidth": unlimited, "downtime-limit": downtime}, nil)
}

// A progress is how far QEMU is.
type progress struct {
	Status string
	Error  string `json:"error-desc"`
	RAM    struct {
		Transferred, Remaining, Total int64
		Rounds                        int `json:"dirty-sync-count"`
	} `json:"ram"`
}

// mustStop reports whether the guest changes its memory too fast to run on. A device must keep room
// for all of it once more.
func (s *Saving) mustStop(p progress) bool {
	isFilling := s.room > 0 && p.RAM.Transferred+p.RAM.Total+roomMargin > s.room
	return p.RAM.Rounds > maxRounds || isFilling
}

// await returns when QEMU has come to a status.
func (s *Saving) await(ctx context.Context, wanted string) error {
	for {
		var p progress
		if err := s.talk(ctx, "query-migrate", nil, &p); err != nil {
			return err
		}
		switch {
		case p.Status == wanted:
			return nil
		case p.Status == "failed" || p.Status == "cancelled":
			return fmt.Errorf("saving the VM state failed: %w", s.reason(ctx, p))
		case p.Status == "active" && s.mustStop(p) && s.ran && !s.stopped:
			s.stopped = true
			if err := s.talk(ctx, "stop", nil, nil); err != nil {
				return err
			}
		}
		select {
		case err := <-s.copied:
			s.copied <- err
			if err != nil { // such as a volume that is full
				return fmt.Errorf("saving the VM state failed: %w", err)
			}
			<-time.After(PollInterval(0)) // QEMU has sent all and is about to say so
		case <-time.After(PollInterval(p.RAM.Remaining)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// reason says why QEMU has given up. Of a volume that is full it knows no more than
// that nobody takes the stream.
func (s *Saving) reason(ctx context.Context, p progress) error {
	s.close()
	select {
	case err := <-s.copied:
		s.copied <- err
		if err != nil && !errors.Is(err, net.ErrClosed) {
			return err
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("%s %s", p.Status, p.Error)
}

// Finish saves the rest, and returns when the state is on disk. The guest stands still afterwards,
// and its disks are out of QEMU's hands.
func (s *Saving) Finish(ctx context.Context) error { return s.finish(ctx, false) }

// FinishAndContinue is Finish for a guest that goes on as before. That does not wait for the disk.
func (s *Saving) FinishAndContinue(ctx context.Context) error { return s.finish(ctx, true) }

func (s *Saving) finish(ctx context.Context, continues bool) error {
	err := s.talk(ctx, "migrate-continue", map[string]any{"state": "pre-switchover"}, nil)
	if err == nil {
		err = s.await(ctx, "completed")
	}
	if err == nil && continues {
		<-s.ended // until then QEMU may refuse
		err = goOn(ctx, s.talk, s.ran)
	}
	if err == nil {
		err = <-s.copied
	}
	if err != nil {
		return errors.Join(err, s.Cancel(context.WithoutCancel(ctx)))
	}
	s.close()
	return nil
}

// goOn gives QEMU its disks back, which only a start of the guest does.
func goOn(ctx context.Context, talk Talker, run bool) error {
	if err := talk(ctx, "cont", nil, nil); err != nil {
		return err
	}
	if run {
		return nil
	}
	return talk(ctx, "stop", nil, nil)
}

// Cancel gives up. The guest goes on as before.
func (s *Saving) Cancel(ctx context.Context) error {
	s.close()
	return Abort(ctx, s.talk, s.ran)
}

// cancelWait is how long QEMU may take to give up.
const cancelWait = 20 * time.Second

// Abort ends whatever saving goes on in a QEMU, also one that was begun by a
// process that is gone, and lets the guest go on if run is set.
func Abort(ctx context.Context, talk Talker, run bool) error {
	ctx, cancel := context.WithTimeout(ctx, cancelWait)
	defer cancel()
	if err := CancelMigration(ctx, talk); err != nil {
		return err
	}
	return restart(ctx, talk, run)
}

// CancelMigration returns when QEMU sends its state no more.
func CancelMigration(ctx context.Context, talk Talker) error {
	ctx, cancel := context.WithTimeout(ctx, cancelWait)
	defer cancel()
	for {
		var p progress
		if err := talk(ctx, "query-migrate", nil, &p); err != nil {
			return err
		}
		switch p.Status {
		case "setup", "active", "pre-switchover", "device":
			if err := talk(ctx, "migrate_cancel", nil, nil); err != nil {
				return err
			}
		case "cancelling":
			// One that was cancelled while it was about to pause pauses all the same, and
			// only this ends that. Any other takes no notice, or is over and refuses.
			_ = talk(ctx, "migrate-continue", map[string]any{"state": "cancelling"}, nil)
		default:
			return nil
		}
		if wait.Sleep(ctx, poll) != nil {
			return fmt.Errorf("cannot cancel saving the VM state: %w", ctx.Err())
		}
	}
}

// restart lets a guest run that stands still because of a saving.
func restart(ctx context.Context, talk Talker, run bool) error {
	var status struct{ Status string }
	if err := talk(ctx, "query-status", nil, &status); err != nil {
		return err
	}
	switch status.Status {
	case "postmigrate", "finish-migrate":
		return goOn(ctx, talk, run)
	case "paused":
		if run {
			return talk(ctx, "cont", nil, nil)
		}
	}
	return nil
}

// Load brings a QEMU that was started with "-incoming defer" into a state that
// was saved. The guest stands still afterwards.
func Load(ctx context.Context, talk Talker, socket, from string) error {
	file, err := os.Open(from)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := os.Remove(socket); err != nil && !os.IsNotExist(err) {
		return err
	}
	if err := talk(ctx, "migrate-incoming", map[string]any{"uri": "unix:" + socket}, nil); err != nil {
		return err
	}
	defer os.Remove(socket)
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	sent := make(chan error, 1)
	go func() {
		// QEMU knows where its stream ends and hangs up; the volume is longer.
		_, err := io.CopyBuffer(WithoutPrivateSection(conn), struct{ io.Reader }{file}, make([]byte, 1<<20))
		sent <- err
	}()
	for {
		var p progress
		switch err := talk(ctx, "query-migrate", nil, &p); {
		case errors.Is(err, monitor.ErrClosed):
			return fmt.Errorf("QEMU cannot load the VM's saved memory: %w", err)
		case err != nil:
			return err
		case p.Status == "completed":
			conn.Close()
			<-sent
			return nil
		case p.Status == "failed":
			return fmt.Errorf("loading the saved VM state failed: %s", p.Error)
		}
		if err := wait.Sleep(ctx, poll); err != nil {
			return err
		}
	}
}
