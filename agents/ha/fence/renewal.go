package fence

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"etcpve/agents/ha"
)

// Each renewal of a lock has a connection of its own. The client sends renewal, its Name and one byte
// with the seconds of the lease, and gets an answer. If that is accepted or slowDevice, it renews the
// lock and confirms with one more byte.
const renewal = "R"

// The answers to a renewal.
const (
	accepted   = 'A'
	slowDevice = 'S' // the renewal may go on with the default lease
	notArmed   = 'N'
)

var errSlowDevice = fmt.Errorf("the node has no watchdog device that resets it within %d seconds", deviceSeconds)

// A promptDevice can tell whether it resets the node within ha.DeviceTimeout. A Substitute cannot.
type promptDevice interface{ IsPrompt() bool }

// serveRenewal answers one renewal. The new deadline counts from the request, not from the
// confirmation: the client may have been paused in between, while the lease was running.
func (m *Mux) serveRenewal(conn net.Conn, number int) {
	request := make([]byte, 2)
	if _, err := io.ReadFull(conn, request); err != nil || !slices.Contains(names, Name(request[:1])) {
		return
	}
	from := caller{Name(request[:1]), number}
	answer, heartbeat := m.prepare(from, ha.Lease(request[1]))
	if _, err := conn.Write([]byte{answer}); err != nil || answer == notArmed {
		return
	}
	if _, err := conn.Read(request[:1]); err == nil {
		_ = m.heartbeat(from, heartbeat) // an older time in the ledger only makes the next multiplexer stricter
	}
}

// prepare moves a client's deadline forward to that of a short lease, and returns the time of the
// heartbeat that a confirmation stands for. A short timeout is recorded as an earlier heartbeat, so
// that the ledger means the same to every release.
func (m *Mux) prepare(from caller, lease ha.Lease) (answer byte, heartbeat time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	last, isArmed := m.heard[from.name]
	if !isArmed || !m.admit(from) {
		return notArmed, now
	}
	if !lease.IsShort() {
		return accepted, now
	}
	if device, ok := m.device.(promptDevice); !ok || !device.IsPrompt() {
		return slowDevice, now
	}
	share := float64(lease.WatchdogTimeout()) / float64(Patience)
	heartbeat = now.Add(time.Duration(share*float64(m.Patience)) - m.Patience)
	if last.After(heartbeat) {
		m.heard[from.name] = heartbeat
	}
	if err := m.armed.Note(string(from.name), m.heard[from.name], 0); err != nil {
		m.log.Error("cannot record the deadline of a watchdog client", "err", err)
		return notArmed, now
	}
	return accepted, heartbeat
}

// Prepare announces a renewal of the lock. It fails if the multiplexer does not enforce a short lease.
func (c *Client) Prepare(lease ha.Lease) error {
	c.endRenewal()
	answer, err := c.announce(lease)
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.disconnect() // the multiplexer no longer listens to the older connection
	}
	if err != nil || answer == notArmed {
		c.endRenewal()
	}
	switch {
	case !lease.IsShort() || err == nil && answer == accepted:
		return nil
	case err == nil && answer == slowDevice:
		return errSlowDevice
	}
	return errors.New("the watchdog service does not confirm it")
}

func (c *Client) announce(lease ha.Lease) (answer byte, err error) {
	if c.renewal, err = c.dial(); err != nil {
		return 0, err
	}
	if err := write(c.renewal, renewal+string(c.name)+string([]byte{byte(lease)})); err != nil {
		return 0, err
	}
	message := make([]byte, 1)
	_, err = c.renewal.Read(message)
	return message[0], err
}

// Update is a heartbeat. After a prepared renewal it never falls back to a plain one, whose deadline
// could be later than the end of the lease.
func (c *Client) Update() {
	if c.renewal == nil {
		c.send(alive)
		return
	}
	if err := write(c.renewal, alive); err != nil {
		c.log.Error("watchdog update failed", "err", err)
	}
	c.endRenewal()
}

func (c *Client) endRenewal() {
	if c.renewal != nil {
		c.renewal.Close()
		c.renewal = nil
	}
}
