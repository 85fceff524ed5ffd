package fence

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// deviceSeconds is how long a device waits for a sign of life.
const deviceSeconds = 10

// longest are the seconds that a device is asked to wait while no agent runs; drivers
// take different ones.
var longest = []int{3600, 600, 255, 60}

// A Device is a watchdog device of the kernel. It is open, and counts down, only
// while it is kept quiet: a node without HA services cannot be reset by it. One with
// "nowayout" cannot be switched off, so once it was opened it is kept quiet always.
type Device struct {
	Keeper Keeper // has it while no agent does

	path string
	log  *slog.Logger
	sys  string // directory of the kernel's words about devices
	file *os.File

	forever bool // it cannot be switched off
	over    bool // the last message was a farewell
	looked  bool // for a device that an agent before this one has left counting
}

// NewDevice returns the device at path, /dev/watchdog by default of the kernel.
// It is not opened yet.
func NewDevice(path string, log *slog.Logger) *Device {
	return &Device{path: path, log: log, sys: "/sys/class/watchdog"}
}

// Write passes a sign of life on; a farewell switches the device off.
func (d *Device) Write(message []byte) (int, error) {
	d.over = slices.Contains(message, farewell[0])
	if d.file == nil {
		if d.over && (d.Keeper.there() || !d.counts()) {
			return len(message), nil
		}
		if err := d.open(); err != nil {
			if d.over { // somebody else has it, and keeps it quiet
				return len(message), nil
			}
			return 0, err
		}
	}
	switch {
	case d.over && d.forever:
		return d.file.WriteString(alive)
	case d.over:
		return len(message), d.end(message)
	}
	return d.file.Write(message)
}

// says returns what the kernel says of the device, "" if it says nothing.
func (d *Device) says(what string) string {
	name := filepath.Base(d.path)
	if name == "watchdog" {
		name = "watchdog0" // of which that is another name
	}
	text, _ := os.ReadFile(filepath.Join(d.sys, name, what))
	return strings.TrimSpace(string(text))
}

// counts reports, once, whether an agent before this one has left the device
// counting because it could not switch it off.
func (d *Device) counts() bool {
	looked := d.looked
	d.looked = true
	return !looked && d.says("nowayout") == "1" && d.says("state") == "active"
}

func (d *Device) open() error {
	forever := d.says("nowayout") == "1"
	if err := d.Keeper.end(); err != nil {
		return err
	}
	f, err := os.OpenFile(d.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	// Drivers that cannot change their time-out keep their own.
	_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, deviceSeconds)
	if d.file, d.forever = f, forever; forever {
		d.log.Warn("the watchdog cannot be switched off (nowayout): it will be updated permanently from now on", "device", d.path)
	}
	return nil
}

func (d *Device) end(message []byte) error {
	if _, err := d.file.Write(message); err != nil {
		return err
	}
	return d.Close()
}

// Close closes the file. The kernel goes on counting unless a farewell came first; a
// device that cannot be switched off is then given to its keeper, and as long as it takes
// for the next agent to come should that fail.
func (d *Device) Close() error {
	if d.file == nil {
		return nil
	}
	f := d.file
	d.file = nil
	if d.forever && d.over {
		seconds := deviceSeconds
		for _, s := range longest {
			if unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, s) == nil {
				seconds = s
				break
			}
		}
		_, err := f.WriteString(alive)
		if e := d.Keeper.begin(f); e != nil {
			d.log.Warn("the watchdog cannot be switched off (nowayout): start pveagent again before it resets the node", "device", d.path, "seconds", seconds, "err", e)
		} else {
			d.log.Warn("the watchdog cannot be switched off (nowayout): a separate process keeps updating it", "device", d.path)
		}
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

// A Substitute stands in for a device on nodes that have none: where a device
// would reset the node, it calls a function, once. It shares the fate of its
// process: if that is killed, nothing is fenced.
type Substitute struct {
	wait time.Duration
	bite func()

	mu    sync.Mutex // guards timer
	timer *time.Timer
	over  chan struct{} // closed after the bite
}

// NewSubstitute returns a device that bites after wait, or after as long as a
// device would wait if that is 0.
func NewSubstitute(wait time.Duration, bite func()) *Substitute {
	if wait == 0 {
		wait = deviceSeconds * time.Second
	}
	return &Substitute{wait: wait, bite: bite, over: make(chan struct{})}
}

// Bitten is closed when the substitute has done what a device would do.
func (s *Substitute) Bitten() <-chan struct{} { return s.over }

// Write puts the bite off; a farewell puts it off for good.
func (s *Substitute) Write(message []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch over := slices.Contains(message, farewell[0]); {
	case s.timer == nil && over:
	case s.timer == nil:
		s.timer = time.AfterFunc(s.wait, func() {
			s.bite()
			close(s.over)
		})
	case !s.timer.Stop():
		return 0, fmt.Errorf("the software watchdog has expired, because the HA agent did not reset it in time")
	case over:
		s.timer = nil
	default:
		s.timer.Reset(s.wait)
	}
	return len(message), nil
}

// Close does nothing: what was not put off comes.
func (s *Substitute) Close() error { return nil }
