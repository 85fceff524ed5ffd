package fence

import (
	"errors"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/ha"
)

// promptRecorder is a recording device that allows a short lease.
type promptRecorder struct{ device }

func (*promptRecorder) IsPrompt() bool { return true }

// secondsFed returns for how many more seconds a device is fed.
func secondsFed(d *device) int {
	synctest.Wait()
	d.kept()
	time.Sleep(5 * time.Minute)
	return d.kept()
}

func TestTheDeadlineFollowsTheLease(t *testing.T) {
	const short, long = ha.MinLease, ha.DefaultLease
	renew := func(c *Client, lease ha.Lease, pause time.Duration) error {
		err := c.Prepare(lease)
		time.Sleep(pause)
		c.Update()
		synctest.Wait()
		return err
	}
	for name, c := range map[string]struct {
		play func(*Client) error
		want int
	}{
		"the default":                   {func(c *Client) error { return renew(c, long, 0) }, 60},
		"a short lease":                 {func(c *Client) error { return renew(c, short, 0) }, 10},
		"a short renewal without reply": {func(c *Client) error { return c.Prepare(short) }, 10},
		"a pause before confirming":     {func(c *Client) error { return renew(c, short, 8*time.Second) }, 2},
		"a pause with the default":      {func(c *Client) error { return renew(c, long, 55*time.Second) }, 5},
		"back to the default":           {func(c *Client) error { return errors.Join(renew(c, short, 0), renew(c, long, 0)) }, 60},
		"a long renewal without reply":  {func(c *Client) error { return errors.Join(renew(c, short, 0), c.Prepare(long)) }, 10},
		"asking again gains no time": {func(c *Client) error {
			err := c.Prepare(short)
			time.Sleep(8 * time.Second)
			return errors.Join(err, c.Prepare(short))
		}, 2},
		"a late confirmation of a long renewal": {func(c *Client) error {
			earlier := &Client{name: c.name, dial: c.dial, log: c.log}
			err := errors.Join(earlier.Prepare(long), renew(c, short, 0))
			earlier.Update()
			return err
		}, 10},
		"a late heartbeat": {func(c *Client) error {
			next := &Client{name: c.name, dial: c.dial, log: c.log}
			err := renew(next, short, 0)
			c.Update()
			return err
		}, 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &promptRecorder{}
			client, stop := serve(t, New(d, Ledger(t.TempDir()), slog.New(slog.DiscardHandler)))
			defer stop()
			time.Sleep(time.Millisecond) // so that no deadline falls on a feeding
			if err := errors.Join(client.Open(), c.play(client)); err != nil {
				t.Fatal(err)
			}
			if got := secondsFed(&d.device); got != c.want {
				t.Errorf("%s: fed for %d more seconds, want %d", name, got, c.want)
			}
		})
	}
}

func TestAShortDeadlineOutlastsTheMultiplexer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger, log := Ledger(t.TempDir()), slog.New(slog.DiscardHandler)
		client, stop := serve(t, New(&promptRecorder{}, ledger, log))
		if err := errors.Join(client.Open(), client.Prepare(ha.MinLease)); err != nil {
			t.Fatal(err)
		}
		stop()
		d := &device{}
		next, stop := serve(t, New(d, ledger, log))
		defer stop()
		client.dial = next.dial
		client.Update() // the renewal was prepared with the last multiplexer
		if got := secondsFed(d); got > 10 {
			t.Errorf("fed for %d more seconds, want at most 10", got)
		}
	})
}

func TestAShortLeaseNeedsAPromptDevice(t *testing.T) {
	unknown := deviceWithMinimum(t, 1)
	unknown.driver = kernelDriver{}
	for name, c := range map[string]struct {
		device io.WriteCloser
		want   error
	}{
		"10 seconds":         {deviceWithMinimum(t, 10), nil},
		"11 seconds":         {deviceWithMinimum(t, 11), errSlowDevice},
		"an unknown timeout": {unknown, errSlowDevice},
		"no device":          {NewSubstitute(0, func() {}), errSlowDevice},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := New(c.device, Ledger(t.TempDir()), slog.New(slog.DiscardHandler))
			client, stop := serve(t, m)
			defer stop()
			if err := errors.Join(client.Open(), client.Prepare(ha.MinLease)); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
			client.Update()
			client.Close()
			if synctest.Wait(); m.IsArmed() {
				t.Errorf("%s: still armed after Close", name)
			}
		})
	}
}
