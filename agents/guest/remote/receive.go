package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/verbs"
	"etcpve/cfs/format/guest"
)

// What the task notes in its file.
const (
	keyStarted = "started" // a QEMU waits here
	keyArrived = "arrived" // the guest is this cluster's; says what it shall do
	keyRules   = "rules"   // its firewall file was written

	keyFormerRules = "former-rules" // the firewall file that was there before, in base64

	keyComplete = "complete" // all of a container is here, so the source may count it as handed over
)

// Waits.
const (
	connectWait = 5 * time.Minute  // for the other cluster to come
	settleWait  = 20 * time.Second // for what has to be undone when the agent ends
)

// maxRefused is how many commands may fail: each is a line in the log, which is on the
// node's disk and may hold what the other cluster has sent.
const maxRefused = 100

// A session is one guest that comes from another cluster.
type session struct {
	job.Job
	verbs   Verbs
	caller  string
	config  *guest.Config    // what it will be; nil until it was told
	made    map[string]bool  // volumes that have come, or will
	fills   map[string]drive // drives that QEMU fills
	sockets map[string]bool  // to which the caller may connect
	intake  *intake          // nil while no volume comes
	run     power.State      // what it shall do here
	arrived bool             // it is this cluster's
	ended   bool             // nothing is taken any more

	hasIdentity bool             // the source has sent its uid
	sizes       map[string]int64 // of the fills, in bytes
	unknown     *guest.Problem   // a setting that this release does not know

	pciLayout    string // that the source has named
	isFromEtcpve bool   // the source has done something that Proxmox VE does not

	waiting      *Waiting // nil unless a QEMU waits for it
	relays       sync.WaitGroup
	cancelRelays context.CancelFunc
}

func (v Verbs) newSession(j job.Job) *session {
	return &session{
		Job: j, verbs: v, caller: j.Text(KeyCaller), run: power.Stopped,
		made: map[string]bool{}, fills: map[string]drive{}, sizes: map[string]int64{}, sockets: map[string]bool{},
	}
}

// receive takes a guest from another cluster.
func (v Verbs) receive(ctx context.Context, j job.Job) error {
	s := v.newSession(j)
	empty := guest.New(j.Kind, j.VMID)
	empty.Main.Set("lock", guestkit.LockCreate)
	if err := j.Create(ctx, empty); err != nil {
		return err
	}
	err := s.talk(ctx)
	err = errors.Join(err, s.endRelays(ctx))
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), settleWait)
		defer cancel()
	}
	if e := settle(ctx, v, j); e != nil {
		return errors.Join(err, e)
	}
	if j.Text(keyArrived) != "" {
		return nil // whatever has become of the connection
	}
	return errors.Join(fmt.Errorf("the migration ended before the %s was transferred", guestkit.Noun(j.Kind)), err)
}

// listen waits for one connection at a time; a ticket is to be had for the socket.
func (s *session) listen(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	l, err := net.Listen("unix", path)
	s.sockets[path] = err == nil
	return l, err
}

// accept waits for a connection.
func accept(ctx context.Context, l net.Listener, limit time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	c, err := l.Accept()
	if err != nil && ctx.Err() != nil {
		err = errors.New("the source cluster did not connect to this node in time for the migration")
	}
	return c, err
}

// talk does what the other cluster asks for, until it hangs up.
func (s *session) talk(ctx context.Context) error {
	path := s.verbs.socket(s.VMID, commandSocket)
	l, err := s.listen(path)
	if err != nil {
		return err
	}
	defer l.Close()
	if err := s.Keep(KeySocket, path); err != nil {
		return err
	}
	s.Log.Printf("waiting for %s from another cluster", s.Name())
	conn, err := accept(ctx, l, connectWait)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	defer s.dropIntake()
	return s.serve(ctx, conn)
}

// serve answers the commands of a connection until it ends.
func (s *session) serve(ctx context.Context, conn net.Conn) error {
	for commands, refused := newLine(conn), 0; ; {
		var c command
		if err := commands.read(&c); err != nil {
			if s.ended {
				err = nil
			}
			return err
		}
		r, err := s.answer(ctx, c)
		if errors.Is(err, errUnsure) {
			return err
		}
		if err != nil {
			if refused++; refused > maxRefused {
				return errors.New("the migration is aborted, because too many commands from the source cluster have failed")
			}
			s.Log.Printf("%.20s: %.1000s", c.Cmd, err)
			r = reply{Message: err.Error()}
		}
		r.Success = err == nil
		if err := commands.write(r); err != nil {
			return err
		}
	}
}

// answer does what one command asks for.
func (s *session) answer(ctx context.Context, c command) (reply, error) {
	switch {
	case s.ended:
		return reply{}, errors.New("the migration tunnel is closed")
	case s.intake != nil && !slices.Contains([]string{cmdTicket, cmdImported, cmdQuit}, c.Cmd):
		return reply{}, errors.New("a volume transfer is still in progress")
	case s.verbs.Live == nil && s.arrived && c.Cmd == cmdStart:
		return reply{}, s.Guest.Start(ctx, s.VMID)
	case s.verbs.Live == nil && slices.Contains([]string{cmdDisk, cmdStart, cmdCloseDisk, cmdResume, cmdTrim}, c.Cmd):
		return reply{}, fmt.Errorf("a %s does not support live migration", guestkit.Noun(s.Kind))
	case s.arrived && !slices.Contains([]string{cmdVersion, cmdTrim, cmdStop, cmdUnlock, cmdQuit}, c.Cmd):
		return reply{}, fmt.Errorf("the %s has already been transferred to this cluster", guestkit.Noun(s.Kind))
	}
	switch c.Cmd {
	case cmdVersion:
		return s.versions(), nil
	case cmdIdentity:
		a, err := s.adopt(ctx, c.UID, c.AllowNewUID != 0)
		return reply{Identity: a}, err
	case cmdLimit:
		return s.limit(ctx, c), nil
	case cmdTicket:
		return s.ticket(c.Path)
	case cmdImport:
		return s.importVolume(ctx, c)
	case cmdImported:
		return s.imported(ctx)
	case cmdDisk:
		return s.disk(ctx, c)
	case cmdConfig:
		return reply{}, s.configure(ctx, c)
	case cmdStart:
		return s.start(ctx, c)
	case cmdCloseDisk:
		return reply{}, s.verbs.Live.Loaded(ctx, s.Job)
	case cmdResume:
		return reply{}, s.resume(ctx)
	case cmdTrim:
		s.verbs.Live.Trim(ctx, s.Job)
		return reply{}, nil
	case cmdStop:
		return reply{}, s.discard(ctx)
	case cmdUnlock:
		return reply{}, s.arrive(ctx)
	case cmdQuit:
		return reply{}, s.quit(ctx, c.Cleanup != 0)
	}
	return reply{}, fmt.Errorf("unknown command '%s' given", c.Cmd)
}

// quit takes no more commands. With cleanup, it removes a guest that has not arrived.
func (s *session) quit(ctx context.Context, cleanup bool) error {
	s.ended = true
	s.dropIntake()
	if !cleanup {
		return nil
	}
	if err := s.endRelays(ctx); err != nil {
		s.Log.Printf("%s", err)
	}
	if s.Bool(keyComplete) {
		if err := s.Keep(keyComplete, "0"); err != nil {
			return err
		}
	}
	return settle(ctx, s.verbs, s.Job)
}

// limit tells how fast the storages here may be filled.
func (s *session) limit(ctx context.Context, c command) reply {
	j := s.Job
	if c.Limit != 0 {
		j.Params = map[string]string{"bwlimit": fmt.Sprint(c.Limit)}
	}
	return reply{Limit: number(j.Limit(ctx, "migration", c.Storages...))}
}

func (s *session) ticket(path string) (reply, error) {
	if !s.sockets[path] {
		return reply{}, fmt.Errorf("not allowed to generate ticket for unknown socket '%s'", path)
	}
	ticket, err := s.verbs.Ticket(s.caller, path)
	return reply{Ticket: ticket}, err
}

// may refuses a storage or a bridge that was not named when the tunnel was opened:
// then it was judged whether the caller may use it.
func (s *session) may(parameter, name string) error {
	if slices.Contains(s.List(parameter), name) {
		return nil
	}
	return fmt.Errorf("'%s' is not one of the %s that were declared when the migration tunnel was opened", name, parameter)
}

// errUnsure ends the connection without an answer.
var errUnsure = errors.New("the migration ended without an answer from the target: check there whether the guest has arrived before you start it here")

// own notes that the guest is this cluster's. What could not be noted may be noted all the
// same, and then the guest goes on here: so the other cluster must not hear a no, after
// which it would go on there too.
func (s *session) own(run power.State) error {
	s.run, s.arrived = run, true
	if err := s.Keep(keyArrived, string(run)); err != nil {
		return fmt.Errorf("%w: %w", errUnsure, err)
	}
	return nil
}

// arrive makes the guest this cluster's. It shall do here what it did there.
func (s *session) arrive(ctx context.Context) error {
	if s.config == nil {
		return errors.New("the source cluster has not sent the incoming guest's configuration yet")
	}
	if s.run == power.Stopped && s.Text(keyStarted) == "1" {
		// Proxmox VE asks for this also after a failed resume, and may then delete its own disks.
		if err := s.verbs.Live.Loaded(ctx, s.Job); err != nil {
			return err
		}
		s.run = power.Paused // nobody has let it go on: it was paused there
	}
	if err := s.own(s.run); err != nil {
		return err
	}
	// What fails from here on is done later: a no would bring it back there.
	if err := settle(ctx, s.verbs, s.Job); err != nil {
		s.Log.Printf("%s", err)
	}
	return nil
}

// settle brings this cluster to what became of the guest: it is here and unlocked, or
// nothing of it is left. It may be repeated.
func settle(ctx context.Context, v Verbs, j job.Job) error {
	arrived := j.Text(keyArrived)
	if arrived == "" && j.Bool(keyComplete) {
		return keepLocked(ctx, j)
	}
	if arrived == "" {
		if j.Text(keyStarted) == "1" {
			if err := v.Live.Discard(ctx, j); err != nil {
				return err
			}
		}
		if err := forgetRules(ctx, j); err != nil {
			return err
		}
		return verbs.Work{Job: j}.UndoNew(ctx, j.VMID, guestkit.LockCreate)
	}
	c, err := j.Load(ctx, j.VMID)
	if err != nil || c.Main.Get("lock") != guestkit.LockCreate {
		return job.Gone(err)
	}
	if power.State(arrived) == power.Paused && j.Text(keyStarted) == "1" {
		if err := v.Live.TakeOver(ctx, j, false); err != nil {
			j.Log.Warnf("%s", err)
		}
	}
	if err := j.Tree.Retry(ctx, func() error { return power.Write(j.Tree, j.VMID, power.State(arrived)) }); err != nil {
		return err
	}
	if err := j.Remove(ctx, admissionPath(j.VMID)); err != nil {
		return err
	}
	return j.RemoveLock(ctx, j.VMID, guestkit.LockCreate)
}

// keepLocked keeps a container whose source has fallen silent after the configuration. From that moment on,
// Proxmox VE may delete its own copy without another answer from here.
func keepLocked(ctx context.Context, j job.Job) error {
	j.Log.Warnf("all of %s is here, but the source has not confirmed the migration, so it is kept stopped and locked. "+
		"If the source no longer runs it, run '%s unlock %d'; otherwise unlock and destroy it", j.Name(), guestkit.Tool(j.Kind), j.VMID)
	return job.Gone(j.Edit(ctx, j.VMID, func(c *guest.Config) error {
		if c.Main.Get("lock") == guestkit.LockCreate {
			c.Main.Set("lock", guestkit.LockMigrate)
		}
		return nil
	}))
}

// repairReceive ends what an agent that died had begun.
func (v Verbs) repairReceive(ctx context.Context, j job.Job) error {
	if c, err := j.Load(ctx, j.VMID); err == nil && c.Main.Get("lock") == guestkit.LockCreate {
		for _, ending := range []string{commandSocket, volumeSocket, memorySocket, diskSocket} {
			_ = os.Remove(v.socket(j.VMID, ending)) // most are not there
		}
	}
	return settle(ctx, v, j)
}
