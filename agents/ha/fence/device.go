package fence

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/ha"
)

// deviceSeconds is how long a device waits to be fed.
const deviceSeconds = int(ha.DeviceTimeout / time.Second)

// maxSeconds is the longest timeout that is safe: a client expires after 60 seconds, and its lock after 120.
const maxSeconds = 50

// idleSeconds are the timeouts for a device that is not needed and cannot be switched off. Drivers
// accept different ones.
var idleSeconds = []int{3600, 600, 255, 60}

// A Device is a watchdog device of the kernel. It is open, and counts down, only while it is fed:
// a node without HA services cannot be reset by it. One with "nowayout" cannot be switched off, so
// once it was opened it is fed always.
type Device struct {
	path string
	log  *slog.Logger
	sys  string
	file *os.File

	driver    driver
	permanent atomic.Bool // it is open, and cannot be switched off
	idle      bool        // the last message was a farewell
}

// A driver sets and reports the timeouts of an open device.
type driver interface {
	SetTimeout(device *os.File, seconds int) error
	Timeout(device *os.File) (seconds int, err error)
	// DisablePretimeout returns the pretimeout that the driver reports afterwards.
	DisablePretimeout(device *os.File) (seconds int)
}

type kernelDriver struct{}

// SetTimeout fails if the driver does not accept the timeout.
func (kernelDriver) SetTimeout(device *os.File, seconds int) error {
	return unix.IoctlSetPointerInt(int(device.Fd()), unix.WDIOC_SETTIMEOUT, seconds)
}

// Timeout fails if the driver does not know its timeout.
func (kernelDriver) Timeout(device *os.File) (int, error) {
	seconds, err := unix.IoctlGetUint32(int(device.Fd()), unix.WDIOC_GETTIMEOUT)
	return int(seconds), err
}

// DisablePretimeout ignores errors, because a driver without a pretimeout may refuse both requests.
func (kernelDriver) DisablePretimeout(device *os.File) int {
	_ = unix.IoctlSetPointerInt(int(device.Fd()), unix.WDIOC_SETPRETIMEOUT, 0)
	seconds, _ := unix.IoctlGetUint32(int(device.Fd()), unix.WDIOC_GETPRETIMEOUT)
	return int(seconds)
}

// NewDevice returns the device at path. It is not opened yet.
func NewDevice(path string, log *slog.Logger) *Device {
	return &Device{path: path, log: log, sys: sysClass, driver: kernelDriver{}}
}

// IsPermanent reports whether the device resets the node if nobody feeds it, even without a client.
func (d *Device) IsPermanent() bool { return d.permanent.Load() }

// IsPrompt reports whether the device runs, and is known to reset the node within ha.DeviceTimeout.
// A named pipe counts as such a device: the program that reads it has to act as one.
func (d *Device) IsPrompt() bool {
	if d.file == nil || d.idle {
		return false
	}
	if seconds, err := d.driver.Timeout(d.file); err == nil {
		return seconds > 0 && seconds <= deviceSeconds
	}
	info, err := d.file.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// Write feeds the device; a farewell switches it off.
func (d *Device) Write(message []byte) (int, error) {
	idle := slices.Contains(message, farewell[0])
	changed := idle != d.idle || d.file == nil
	d.idle = idle
	if d.file == nil {
		if idle && !d.isLeftRunning() {
			return len(message), nil
		}
		if err := d.open(); err != nil && idle { // somebody else has it, and feeds it
			return len(message), nil
		} else if err != nil {
			return 0, err
		}
	}
	switch {
	case idle && !d.IsPermanent():
		_, err := d.file.Write(message)
		return len(message), errors.Join(err, d.Close())
	case idle && changed:
		d.setTimeout(idleSeconds...)
	case changed:
		if err := d.setArmedTimeout(); err != nil {
			d.idle = true // so that the next heartbeat tries again
			return 0, err
		}
	}
	return d.file.WriteString(alive)
}

// isLeftRunning reports whether an earlier process could not switch the device off.
func (d *Device) isLeftRunning() bool {
	name := filepath.Base(d.path)
	return attribute(d.sys, name, "nowayout") == "1" && attribute(d.sys, name, "state") == "active"
}

func (d *Device) open() (err error) {
	d.file, err = os.OpenFile(d.path, os.O_WRONLY, 0)
	if errors.Is(err, syscall.EBUSY) {
		return fmt.Errorf("%w: another program has it, such as systemd with RuntimeWatchdogSec; switch that off, or name another device with pveagent --watchdog", err)
	}
	if err != nil {
		return err
	}
	if attribute(d.sys, filepath.Base(d.path), "nowayout") == "1" {
		d.permanent.Store(true)
		d.log.Warn("the watchdog cannot be switched off (nowayout): it will be updated permanently from now on", "device", d.path)
	}
	return nil
}

// setArmedTimeout sets a short timeout. It fails if the device would reset the node only after its HA
// lock has expired, or would stop a healthy node. A pretimeout is an alarm some seconds before the timeout,
// which hpwdt answers with a kernel panic. One that cannot be switched off is added to the timeout.
func (d *Device) setArmedTimeout() error {
	pretimeout := d.driver.DisablePretimeout(d.file)
	isTooShort := func(seconds int) bool { return pretimeout > 0 && seconds-pretimeout < deviceSeconds }
	d.setTimeout(slices.DeleteFunc([]int{deviceSeconds, 20, 30, maxSeconds}, isTooShort)...)
	pretimeout = d.driver.DisablePretimeout(d.file) // some drivers derive it from the timeout
	seconds, _ := d.driver.Timeout(d.file)          // 0 if the driver does not know it
	switch {
	case seconds > maxSeconds:
		return fmt.Errorf("%s waits %d seconds, and fencing needs at most %d; use another device, such as that of the module softdog", d.path, seconds, maxSeconds)
	case isTooShort(seconds):
		return fmt.Errorf("%s raises an alarm %d seconds before its timeout of %d seconds, and that pretimeout cannot be switched off", d.path, pretimeout, seconds)
	}
	return nil
}

// setTimeout sets the first timeout that the driver accepts. One that accepts none keeps its own.
func (d *Device) setTimeout(seconds ...int) {
	for _, s := range seconds {
		if d.driver.SetTimeout(d.file, s) == nil {
			return
		}
	}
}

// Close closes the file. The kernel goes on counting unless the device was switched off.
func (d *Device) Close() error {
	if d.file == nil {
		return nil
	}
	f := d.file
	d.file = nil
	return f.Close()
}
