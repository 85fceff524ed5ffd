package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/fence"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/layout/statefile"
)

// substituteWait returns how long the substitute of a watchdog waits to be fed: as long as a device.
// On the faster clocks of tests, it waits for all that the default lease allows, so that a busy machine
// does not fence itself.
func substituteWait(c clock) time.Duration {
	return min(ha.DeviceTimeout, c.of(time.Duration(ha.DefaultLease)*time.Second*5/6-fence.Patience))
}

// socket is where the watchdog service listens.
func (o Options) socket() string { return filepath.Join(o.RunDir, "watchdog-mux.sock") }

// ledger has the armed clients of the watchdog, and the locks that the managers hold.
func (o Options) ledger() fence.Ledger { return fence.Ledger(filepath.Join(o.RunDir, "held")) }

// guarded is what the substitute for a watchdog device kills. It cannot ask the cluster file system.
type guarded struct {
	LRM      host.Process `json:"lrm"`
	Services []string     `json:"services"`
}

const guardedFormat = 1

func (o Options) guardedFile() string { return filepath.Join(o.RunDir, "guarded.json") }

// listGuarded tells the watchdog service which services this node has. It is called in every round, and so
// also replaces a file that is missing or damaged.
func (a *Agent) listGuarded(services []string) {
	var saved guarded
	self, err := host.Proc.Find(os.Getpid())
	if statefile.Load(a.guardedFile(), guardedFormat, &saved) == nil && saved.LRM == self && slices.Equal(saved.Services, services) {
		return
	}
	if err == nil {
		err = statefile.Save(a.guardedFile(), guardedFormat, guarded{self, services})
	}
	if err != nil {
		a.Log.Error("cannot record the HA guests of this node for fencing, so no new one starts here", "err", err)
	}
}

// A Watchdog is the service that owns the node's watchdog device. It runs in a process of its own,
// and never waits for the cluster file system.
type Watchdog struct {
	Options
	devices []*fence.Device
	killed  uint64 // how many guests were running when the substitute acted
}

// NewWatchdog prepares the service.
func NewWatchdog(o Options) *Watchdog {
	w := &Watchdog{Options: o.withDefaults()}
	for _, path := range w.devicePaths() {
		w.devices = append(w.devices, fence.NewDevice(path, w.Log))
	}
	return w
}

// devicePaths returns the node's watchdog devices, or nil if it has none.
func (o Options) devicePaths() []string {
	if _, err := os.Stat(o.Device); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fence.WithSoftdog(o.Device)
}

// Run feeds the devices for the LRM and the CRM until ctx ends. If the node still runs when its reset
// is due, Run kills the HA guests and the HA process, and returns an error.
func (w *Watchdog) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l, err := listen(w.socket())
	if err != nil {
		return err
	}
	mux, fenced := w.multiplexer()
	ended := make(chan error, 1)
	go func() { ended <- mux.Run(ctx, l) }()
	select {
	case err := <-ended:
		return err
	case <-fenced:
	}
	if w.devices != nil {
		w.Log.Error("the reset by the watchdog is due and has not happened yet; "+describeKilled(w.killed), "device", w.Device)
		_ = wait.Sleep(ctx, newClock(w.Speed).of(fence.Patience)) // closing a slow device would feed it
	}
	cancel()
	return errors.Join(errors.New("HA did not renew its lock in time, and the node was not reset; "+describeKilled(w.killed)), <-ended)
}

func describeKilled(guests uint64) string {
	switch guests {
	case 0:
		return "no HA guest was running"
	case 1:
		return "1 HA guest was killed instead"
	}
	return fmt.Sprint(guests, " HA guests were killed instead")
}

// Leave does not return while a device cannot be switched off: it would reset a healthy node.
func (w *Watchdog) Leave(ctx context.Context) error {
	if slices.ContainsFunc(w.devices, (*fence.Device).IsPermanent) {
		w.Log.Warn("the watchdog cannot be switched off (nowayout): this process stays and keeps updating it", "device", w.Device)
		<-ctx.Done()
	}
	return nil
}

// multiplexer returns the multiplexer of the devices and their substitute, which closes fenced when it has acted.
func (w *Watchdog) multiplexer() (mux *fence.Mux, fenced <-chan struct{}) {
	if w.devices == nil {
		w.Log.Warn("no watchdog device: HA runs unfenced; a node that loses the cluster kills its HA guests itself, but cannot do so if its kernel or the watchdog service hangs", "path", w.Device)
	}
	clock := newClock(w.Speed)
	substitute := fence.NewSubstitute(substituteWait(clock), w.killGuarded)
	mux = fence.New(fence.NewGroup(w.devices, substitute, w.Log), w.ledger(), w.Log)
	if mux.IsArmed() {
		substitute.Start()
	}
	mux.Patience = clock.of(fence.Patience)
	return mux, substitute.Bitten()
}

// missedReset names the ledger's note that the node has outlived a reset, with the number of guests
// that were killed. The next HA process publishes it.
const missedReset = "missed-reset"

// killGuarded does to high availability what a reset would.
func (w *Watchdog) killGuarded() {
	var g guarded
	err := statefile.Load(w.guardedFile(), guardedFormat, &g)
	if errors.Is(err, fs.ErrNotExist) { // the node has never had a service
		err = nil
	} else if err != nil {
		w.Log.Error("the list of HA guests cannot be read, so all guests are killed, as by a reset", "err", err)
		g.Services, err = w.allGuests()
	}
	for _, sid := range g.Services { // which include stopped ones, and those that other nodes recover
		if at, err := guestOf(sid, w.Node); err == nil && w.Guests[at.Kind] != nil && w.Guests[at.Kind].Alive(at.VMID) {
			w.killed++
		}
	}
	err = errors.Join(err, os.RemoveAll(string(w.ledger())))
	if w.devices != nil {
		err = errors.Join(err, w.ledger().Note(missedReset, time.Now(), w.killed))
	}
	_ = host.Proc.Signal(g.LRM, syscall.SIGKILL) // most often it is dead already
	log := func(_ ha.Level, text string) { w.Log.Error(text) }
	guests{node: w.Node, runners: w.Guests, log: log}.killAll(g.Services)
	if err != nil {
		w.Log.Error("fencing is incomplete", "err", err)
	}
}

// allGuests returns the guests that run on the node, as services.
func (w *Watchdog) allGuests() (services []string, err error) {
	for stack, kind := range stacks {
		runner := w.Guests[kind]
		if runner == nil {
			continue
		}
		vmids, e := runner.Started()
		err = errors.Join(err, e)
		for _, vmid := range vmids {
			if runner.Alive(vmid) {
				services = append(services, fmt.Sprint(stack, ":", vmid))
			}
		}
	}
	return services, err
}

// listen makes the socket anew: one that a killed process left is in the way.
func listen(socket string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o755); err != nil {
		return nil, err
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("watchdog: %w", err)
	}
	return net.Listen("unix", socket)
}
