package statistics

import (
	"compress/gzip"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/sample"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/guestlist"
)

// emptyMachine adds no measurements to those of a sample.
var emptyMachine = Machine{Proc: "/nonexistent", Sys: "/nonexistent", Root: "/nonexistent"}

// TestServersGetWhatIsMeasured in the forms of InfluxDB, Graphite and OpenTelemetry.
func TestServersGetWhatIsMeasured(t *testing.T) {
	asked := make(chan string, 2)
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Encoding") == "gzip" {
			r.Body, _ = gzip.NewReader(r.Body)
		}
		body, _ := io.ReadAll(r.Body)
		asked <- r.URL.String() + " " + r.Header.Get("Authorization") + "\n" + string(body)
	}))
	defer web.Close()
	_, port, _ := net.SplitHostPort(web.Listener.Addr().String())
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	_, plain, _ := net.SplitHostPort(udp.LocalAddr().String())
	tree := pvefs.At(t.TempDir())
	write(t, tree.Path(ServersFile), fmt.Sprintf("influxdb: one\n\tserver 127.0.0.1\n\tport %s\n\tinfluxdbproto http\n\ngraphite: two\n\tserver 127.0.0.1\n\tport %s\n\n"+
		"opentelemetry: three\n\tserver 127.0.0.1\n\tport %s\n\totel-protocol http\n\totel-headers eyJBdXRob3JpemF0aW9uIjoia2V5In0=\n"+
		"\totel-resource-attributes eyJzaXRlIjoid2VzdCJ9\n\ngraphite: off\n\tserver 127.0.0.1\n\tport 1\n\tdisable 1\n", port, plain, port))
	write(t, tree.Path(TokenFile("one")), "secret\n")
	write(t, tree.Path("nodes/n1/qemu-server/100.conf"), "\n")
	write(t, tree.Path("nodes/n2/qemu-server/101.conf"), "\n")
	guestlist.WriteSingleNode(t, tree)
	at := time.Unix(1700000000, 0)
	lines := sample.Node{Name: "n1", Time: at, Uptime: sample.Count(5), CPU: sample.Share(0.5)}.Line()
	for _, vmid := range []uint32{100, 101} {
		lines += sample.Guest{VMID: vmid, Name: "a b", Status: "running", Time: at, Uptime: sample.Count(7)}.Line()
	}
	a := New(Options{Tree: tree, Node: "n1", Machine: emptyMachine, Log: slog.New(slog.DiscardHandler)})
	a.push(t.Context(), []byte(lines))
	a.wg.Wait()
	got := []string{<-asked, <-asked}
	if strings.HasPrefix(got[1], "/api") {
		got[0], got[1] = got[1], got[0]
	}
	const stamp = " 1700000000000000000\n"
	if want := "/api/v2/write?bucket=proxmox&org=proxmox Token secret\nsystem,object=nodes,host=n1 uptime=5" + stamp + "cpustat,object=nodes,host=n1 cpu=0.5" + stamp +
		`system,object=qemu,vmid=100,nodename=n1,host=a\ b uptime=7,name="a b",status="running",qmpstatus="running"` + stamp; got[0] != want {
		t.Errorf("InfluxDB:\n%s\nwant\n%s", got[0], want)
	}
	if !strings.HasPrefix(got[1], "/v1/metrics key\n") || !strings.Contains(got[1], `{"key":"site","value":{"stringValue":"west"}}`) || !strings.Contains(got[1], `"name":"proxmox_node_cpustat_cpu"`) {
		t.Errorf("OpenTelemetry: %s", got[1])
	}
	b := make([]byte, 2000)
	if err := udp.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	n, _, err := udp.ReadFrom(b)
	if want := "proxmox.nodes.n1.uptime 5 1700000000\nproxmox.nodes.n1.cpustat.cpu 0.5 1700000000\nproxmox.qemu.100.uptime 7 1700000000\n"; err != nil || string(b[:n]) != want {
		t.Errorf("Graphite:\n%s%v\nwant\n%s", b[:n], err, want)
	}
}

// TestInfluxDBGetsSmallPortions by UDP, as version 1 takes them, and by HTTP.
func TestInfluxDBGetsSmallPortions(t *testing.T) {
	sizes := make(chan int64, 10)
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { sizes <- r.ContentLength }))
	defer web.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	tree := pvefs.At(t.TempDir())
	write(t, tree.Path("nodes/n1/config"), "")
	guestlist.Write(t, tree)
	write(t, tree.Path(ServersFile), fmt.Sprintf("influxdb: one\n\tserver 127.0.0.1\n\tport %d\n\ninfluxdb: two\n\tserver 127.0.0.1\n\tport %d\n\tinfluxdbproto http\n\tmax-body-size 70\n",
		udp.LocalAddr().(*net.UDPAddr).Port, web.Listener.Addr().(*net.TCPAddr).Port))
	a := New(Options{Tree: tree, Node: "n1", Machine: emptyMachine, Log: slog.New(slog.DiscardHandler)})
	a.push(t.Context(), []byte(sample.Node{Name: "n1", Time: time.Unix(1700000000, 0), Uptime: sample.Count(5), CPU: sample.Share(0.5)}.Line()))
	a.wg.Wait()
	if n := len(sizes); n != 2 || max(<-sizes, <-sizes) > 70 {
		t.Errorf("%d requests, want two small ones", n)
	}
	packet := make([]byte, 1500)
	_ = udp.SetDeadline(time.Now().Add(time.Minute))
	if n, _, err := udp.ReadFrom(packet); !strings.HasPrefix(string(packet[:n]), "system,object=nodes,host=n1 uptime=5 ") {
		t.Errorf("%s, %v", packet[:n], err)
	}
}
