package statistics

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/sample"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

// pusher returns a function that sends a container and a storage to an InfluxDB, and returns the status of status.cfg.
func pusher(t *testing.T, server http.HandlerFunc) func() reconcile.Document {
	web := httptest.NewServer(server)
	t.Cleanup(web.Close)
	tree, now := pvefs.At(t.TempDir()), time.Now()
	write(t, tree.Path(".status/.keep"), "")
	write(t, tree.Path("nodes/n1/lxc/100.conf"), "\n")
	guestlist.Write(t, tree)
	write(t, tree.Path(ServersFile), fmt.Sprintf("influxdb: db\n\tserver 127.0.0.1\n\tport %d\n\tinfluxdbproto http\n\ttimeout 60\n", web.Listener.Addr().(*net.TCPAddr).Port))
	a := New(Options{Tree: tree, Node: "n1", Machine: emptyMachine, Log: slog.New(slog.DiscardHandler)})
	a.storagePoints["local"] = storagePoint("n1", &storage.Config{ID: "local", Type: "dir"}, storage.Status{}, true, now)
	return func() reconcile.Document {
		a.push(t.Context(), []byte(sample.Guest{VMID: 100, Name: "box", Status: "running", Time: now, Uptime: sample.Count(7)}.Line()))
		a.wg.Wait()
		return reconcile.Read(tree, ServersFile)
	}
}

func TestOnlyAnOldInfluxDBGetsTypeAsTagAndField(t *testing.T) {
	for version, isOld := range map[string]bool{"1.6.7~rc0": true, "v2.7.10": true, "3.8.0": false, "": false} {
		bodies := make(chan string, 1)
		push := pusher(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			w.Header().Set("X-Influxdb-Version", version)
			bodies <- string(body)
		})
		for _, wantsField := range []bool{false, isOld} {
			push()
			body := <-bodies
			if !strings.Contains(body, ",type=dir ") || strings.Contains(body, `type="dir"`) != wantsField || strings.Contains(body, `type="lxc"`) != wantsField {
				t.Errorf("version %q: got\n%swant the tag type, and the field: %t", version, body, wantsField)
			}
		}
	}
}

func TestAServerThatRefusesIsInTheStatus(t *testing.T) {
	codes := make(chan int, 1)
	push := pusher(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "invalid column type", <-codes) })
	codes <- http.StatusBadRequest
	if d := push(); d.State != reconcile.Failed || fmt.Sprint(d.Errors) != "[metric server db: 400 Bad Request: invalid column type]" {
		t.Errorf("got the status %+v, want the server's refusal", d)
	}
	codes <- http.StatusOK
	if d := push(); d.State != reconcile.Applied {
		t.Errorf("got the status %+v once the server accepts, want applied", d)
	}
}
