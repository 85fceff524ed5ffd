package supervisor

import (
	"context"
	"io"
	"net"
	"os"
	"strconv"
	"time"
)

// The environment variables and messages of sd_notify(3).
const (
	socketVariable   = "NOTIFY_SOCKET"
	timeoutVariable  = "WATCHDOG_USEC"
	readyMessage     = "READY=1"
	heartbeatMessage = "WATCHDOG=1"
)

// A Parent is the supervisor or the systemd that has started this process. The zero Parent is none.
type Parent struct {
	socket  string
	timeout time.Duration
}

// FindParent takes the parent from the environment, and removes it there: the programs that this
// process runs must not speak for it.
func FindParent() Parent {
	microseconds, _ := strconv.ParseInt(os.Getenv(timeoutVariable), 10, 64) // 0 if no heartbeats are expected
	p := Parent{os.Getenv(socketVariable), time.Duration(microseconds) * time.Microsecond}
	for _, name := range []string{socketVariable, timeoutVariable, "WATCHDOG_PID"} {
		_ = os.Unsetenv(name) // which fails only on other systems
	}
	return p
}

// Ready says that the process has started.
func (p Parent) Ready() { p.send(readyMessage) }

// SendHeartbeats shows that the process is not frozen, until ctx ends.
func (p Parent) SendHeartbeats(ctx context.Context) {
	if p.timeout <= 0 {
		return
	}
	tick := time.NewTicker(p.timeout / 4)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			p.send(heartbeatMessage)
		case <-ctx.Done():
			return
		}
	}
}

// send ignores failures: a parent that misses a message acts on that itself.
func (p Parent) send(message string) {
	if p.socket == "" {
		return
	}
	conn, err := net.Dial("unixgram", p.socket)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = io.WriteString(conn, message)
}
