package fence

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/ha"
)

func TestDeviceIsOpenOnlyWhileItIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "watchdog")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d := NewDevice(path, slog.New(slog.DiscardHandler))
	d.sys = t.TempDir()
	for _, step := range []struct {
		message string
		open    bool
	}{{farewell, false}, {alive, true}, {alive, true}, {farewell, false}, {farewell, false}, {alive, true}} {
		if _, err := d.Write([]byte(step.message)); err != nil || (d.file != nil) != step.open {
			t.Errorf("after %q: %v, open is %t", step.message, err, d.file != nil)
		}
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	if _, err := NewDevice(path+"0", slog.New(slog.DiscardHandler)).Write([]byte(alive)); !os.IsNotExist(err) {
		t.Errorf("absent device: %v", err)
	}
}

// TestADeviceWithoutAWayOutIsKeptQuiet: closing it would reset a healthy node.
func TestADeviceWithoutAWayOutIsKeptQuiet(t *testing.T) {
	dir := t.TempDir()
	path, sys := filepath.Join(dir, "watchdog"), filepath.Join(dir, "watchdog0")
	if err := os.Mkdir(sys, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{path: "", sys + "/nowayout": "1\n", sys + "/state": "inactive\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var said bytes.Buffer
	device := func() *Device {
		d := NewDevice(path, slog.New(slog.NewTextHandler(&said, nil)))
		d.sys = dir
		return d
	}
	write := func(d *Device, message string, open bool) {
		t.Helper()
		if _, err := d.Write([]byte(message)); err != nil || (d.file != nil) != open {
			t.Errorf("after %q: %v, open is %t", message, err, d.file != nil)
		}
	}
	first := device()
	write(first, farewell, false) // nobody needs it: it is not begun
	write(first, alive, true)
	write(first, farewell, true)
	if err := first.Close(); err != nil {
		t.Error(err)
	}
	if content, err := os.ReadFile(path); err != nil || string(content) != alive+alive {
		t.Errorf("the device got %q, %v", content, err)
	}
	if text := said.String(); strings.Count(text, "nowayout") != 1 {
		t.Errorf("the log says %q", text)
	}
	if err := os.WriteFile(sys+"/state", []byte("active\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	next := device()
	write(next, farewell, true) // the next agent goes on, though nobody needs it
	if err := next.Close(); err != nil {
		t.Error(err)
	}
}

// slowDriver accepts no timeout below its minimum, which it also starts with.
type slowDriver struct{ minimum, timeout int }

func (d *slowDriver) Timeout(*os.File) (int, error) { return max(d.minimum, d.timeout), nil }

func (d *slowDriver) DisablePretimeout(*os.File) int { return 0 }

func (d *slowDriver) SetTimeout(_ *os.File, seconds int) error {
	if seconds < d.minimum {
		return os.ErrInvalid
	}
	d.timeout = seconds
	return nil
}

// deviceWithMinimum returns a device in a file, whose driver needs a timeout of at least some seconds.
func deviceWithMinimum(t *testing.T, seconds int) *Device {
	d := NewDevice(filepath.Join(t.TempDir(), "watchdog"), slog.New(slog.DiscardHandler))
	d.sys, d.driver = t.TempDir(), &slowDriver{minimum: seconds}
	if err := os.WriteFile(d.path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return d
}

// TestASlowDeviceIsRefused: it would reset the node after others have taken its lock.
func TestASlowDeviceIsRefused(t *testing.T) {
	for seconds, wantArmed := range map[int]bool{1: true, 25: true, maxSeconds: true, maxSeconds + 1: false, 600: false} {
		synctest.Test(t, func(t *testing.T) {
			var said bytes.Buffer
			d, ledger := deviceWithMinimum(t, seconds), Ledger(t.TempDir())
			client, stop := serve(t, New(d, ledger, slog.New(slog.NewTextHandler(&said, nil))))
			err := client.Open()
			synctest.Wait()
			_, _, isArmed := ledger.Recall(string(LRM))
			stop()
			if (err == nil) != wantArmed || isArmed != wantArmed {
				t.Errorf("%d seconds: Open returned %v and armed is %t, want %t", seconds, err, isArmed, wantArmed)
			}
			if wantArmed {
				return
			}
			if reason := fmt.Sprintf("waits %d seconds, and fencing needs at most 50", seconds); !strings.Contains(said.String(), reason) {
				t.Errorf("the log says %q, want %q", &said, reason)
			}
			if written, _ := os.ReadFile(d.path); string(written) != farewell {
				t.Errorf("%d seconds: the device got %q, want it switched off and never fed", seconds, written)
			}
		})
	}
}

func TestTheChoiceOfADeviceDoesNotDependOnItsNumber(t *testing.T) {
	for devices, want := range map[string]string{
		"":                                    "watchdog",
		"Software Watchdog,iTCO_wdt,i6300ESB": "watchdog2",
		"i6300ESB,Software Watchdog,iTCO_wdt": "watchdog0",
		"Software Watchdog=active,i6300ESB=active": "watchdog1",
		"iamt_wdt,Software Watchdog":               "watchdog1",
		"i6300ESB,Software Watchdog=active,ipmi":   "watchdog1",
	} {
		root := t.TempDir()
		for i, device := range strings.FieldsFunc(devices, func(r rune) bool { return r == ',' }) {
			identity, state, _ := strings.Cut(device, "=")
			dir := fmt.Sprint(root, "/watchdog", i) // it stands for the device node, too
			if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(dir+"/identity", []byte(identity), 0o600), os.WriteFile(dir+"/state", []byte(state), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got := filepath.Base(findDevice(root, root)); got != want {
			t.Errorf("%q: got %s, want %s", devices, got, want)
		}
	}
}

func TestSubstituteBitesWhenItIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bites := 0
		s := NewSubstitute(0, func() { bites++ })
		write := func(message string) error { _, err := s.Write([]byte(message)); return err }
		for range 5 {
			if err := write(alive); err != nil {
				t.Fatal(err)
			}
			time.Sleep(ha.DeviceTimeout - time.Second)
		}
		if err := write(farewell); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if bites != 0 {
			t.Error("bites although it was switched off")
		}
		if err := write(alive); err != nil {
			t.Fatal(err)
		}
		<-s.Bitten()
		if err := write(alive); err == nil || bites != 1 {
			t.Errorf("%v after %d bites", err, bites)
		}
	})
}
