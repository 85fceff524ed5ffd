package pvesm

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/plugins/storage/dir"
)

// TestStreamsArrive sends a volume to each kind of place that a stream can come from.
func TestStreamsArrive(t *testing.T) {
	p, disks := newPlace(t, ""), t.TempDir()
	p.Run = host.System{}
	p.Plugins = map[string]storage.Plugin{"dir": dir.Plugin{Run: host.System{}}}
	if err := os.WriteFile(p.Tree.Path(storage.File), []byte("dir: disks\n\tpath "+disks+"\n\tcontent images\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	content := bytes.Repeat([]byte("stream. "), 1<<17)
	stream := append(binary.LittleEndian.AppendUint64(nil, uint64(len(content))), content...)
	for _, from := range []string{"unix://" + filepath.Join(t.TempDir(), "s"), "tcp://127.0.0.1", "tcp://127.0.0.0/8"} {
		t.Run(from[:strings.Index(from, ":")], func(t *testing.T) {
			said, out := io.Pipe()
			lines := bufio.NewScanner(said)
			go func() {
				code := New(p).Run(t.Context(), []string{"import", "disks:100/vm-100-disk-0.raw", "raw+size", from}, nil, out, out)
				if code != 0 {
					t.Errorf("exit code %d", code)
				}
				out.Close()
			}()
			line := func() string { lines.Scan(); return lines.Text() }
			network, address := "unix", strings.TrimPrefix(from, "unix://")
			if first := line(); first != "ready" {
				network, address = "tcp", net.JoinHostPort(first, line())
			}
			conn, err := net.Dial(network, address)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write(stream); err != nil {
				t.Error(err)
			}
			conn.Close()
			if last := line(); last != "successfully imported 'disks:100/vm-100-disk-0.raw'" {
				t.Error(last)
			}
			for lines.Scan() {
				t.Error(lines.Text())
			}
			path := filepath.Join(disks, "images/100/vm-100-disk-0.raw")
			if got, err := os.ReadFile(path); !bytes.Equal(got, content) {
				t.Errorf("%d bytes, %v", len(got), err)
			}
			if err := os.Remove(path); err != nil {
				t.Error(err)
			}
		})
	}
	p.play(t, [][2]string{
		{"import disks:100/vm-100-disk-0.raw raw+size tcp://203.0.113.0/24", "this node has no address in network '203.0.113.0/24'\n255"},
		{"import disks:100/vm-100-disk-0.raw raw+size tcp://nas", "ParseAddr(\"nas\"): unable to parse IP\n255"},
	})
}
