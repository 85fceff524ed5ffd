package power

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

func TestOnlyTheLastShutdownRestoresThePowerFile(t *testing.T) {
	d := Shutdowns{Tree: pvefs.At(t.TempDir()), RunDir: t.TempDir()}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cancel := func(s *Shutdown, want string) {
		t.Helper()
		_, err := d.Cancel(100, s, func() error { return nil })
		must(err)
		if got, _ := os.ReadFile(d.Tree.Path(layout.PowerPath(100))); string(got) != want {
			t.Errorf("power file %q, want %q", got, want)
		}
	}
	must(os.Mkdir(d.Tree.Path(filepath.Dir(layout.PowerPath(100))), 0o755))
	must(Write(d.Tree, 100, Running))
	first, err := d.Begin(100, Terms{Timeout: time.Minute})
	must(err)
	second, err := d.Begin(100, Terms{Timeout: time.Hour})
	must(err)
	cancel(first, "stopped\n")
	cancel(second, "running\n")

	third, err := d.Begin(100, Terms{Timeout: time.Hour})
	must(err)
	later := time.Now().Add(time.Second) // somebody writes "stopped" directly
	must(os.Chtimes(d.Tree.Path(layout.PowerPath(100)), later, later))
	if s := d.Current(100); s != nil {
		t.Errorf("shutdown %+v holds after a direct write", s)
	}
	cancel(third, "stopped\n")
}
