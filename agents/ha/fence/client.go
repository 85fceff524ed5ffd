package fence

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"
)

// answerTimeout is how long the multiplexer may take to accept a message.
const answerTimeout = 5 * time.Second

// A Client is the LRM's or the CRM's connection to the multiplexer. It is a ha.Watchdog.
type Client struct {
	name Name
	dial func() (net.Conn, error)
	log  *slog.Logger
	conn net.Conn

	renewal  net.Conn // between Prepare and Update
	isClosed bool     // it has disarmed the watchdog, and not connected since
}

// NewClient returns a client that is not connected yet.
func NewClient(name Name, socket string, log *slog.Logger) *Client {
	return &Client{name: name, dial: func() (net.Conn, error) { return net.DialTimeout("unix", socket, answerTimeout) }, log: log}
}

// Open arms the watchdog, and returns when the device runs. From then on the node is reset without updates.
func (c *Client) Open() error {
	err := c.connect()
	if err == nil {
		_, err = c.conn.Read(make([]byte, 1))
	}
	if err == nil {
		return nil
	}
	if c.conn != nil {
		c.Close() // it may have been armed all the same
	}
	return fmt.Errorf("the watchdog service does not answer: %w", err)
}

// Close disarms the watchdog.
func (c *Client) Close() {
	c.endRenewal()
	if !c.isClosed {
		c.send(farewell)
	}
	c.disconnect()
	c.isClosed = true
}

func (c *Client) connect() (err error) {
	c.disconnect()
	c.isClosed = false
	if c.conn, err = c.dial(); err != nil {
		return err
	}
	return write(c.conn, string(c.name))
}

func (c *Client) disconnect() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

func write(conn net.Conn, message string) error {
	if err := conn.SetDeadline(time.Now().Add(answerTimeout)); err != nil {
		return err
	}
	_, err := io.WriteString(conn, message)
	return err
}

// send connects first if this process or the multiplexer has been restarted.
func (c *Client) send(message string) {
	if c.conn != nil && write(c.conn, message) == nil {
		return
	}
	err := c.connect()
	if err == nil {
		_, err = c.conn.Read(make([]byte, 1))
		err = errors.Join(err, write(c.conn, message))
	}
	if err != nil {
		c.log.Error("watchdog update failed", "err", err)
	}
}
