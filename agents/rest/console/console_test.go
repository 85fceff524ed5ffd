package console

import (
	"bytes"
	"context"
	"crypto/des"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/bits"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/task"
	"etcpve/agents/kit/websocket"
	"etcpve/agents/rest/resttest"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	methodtest.Check(t, Options{}.Table(), nil)
}

// A rig is a node with its tasks and its API.
type rig struct {
	*resttest.Tree
	*resttest.Server
	Options
}

func newRig(t *testing.T) *rig {
	t.Helper()
	tree := resttest.NewTree(t)
	certify(tree)
	dir, err := os.MkdirTemp("", "console") // sockets have short names
	tree.Must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	o := Options{Tree: tree.Mount, Node: "n1", Run: filepath.Join(dir, "run"), Guests: dir, Who: tree.Who, Log: slog.New(slog.DiscardHandler), Login: []string{"sh", "-i"}}
	tasks, err := task.New(task.Options{Tree: tree.Mount, Node: "n1", LogDir: filepath.Join(dir, "logs"), Handlers: o.Tasks(), Log: o.Log})
	tree.Must(err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- tasks.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		tree.Must(<-done)
	})
	return &rig{tree, tree.Serve(o.Table()), o}
}

// ask asks for a console.
func (r *rig) ask(path, form, headers string) map[string]string {
	r.Helper()
	values, err := url.ParseQuery(form)
	r.Must(err)
	status, body := r.Ask("POST", "/api2/json"+path, headers+"\nContent-Type: application/x-www-form-urlencoded", values)
	var answer struct{ Data map[string]any }
	if err := json.Unmarshal([]byte(body), &answer); err != nil || status != 200 {
		r.Fatalf("%s: %d %s", path, status, body)
	}
	data := map[string]string{}
	for key, value := range answer.Data {
		data[key] = fmt.Sprint(value)
	}
	return data
}

// open asks for a console and connects with it, as a page does.
func (r *rig) open(path, form, headers string) (*websocket.Conn, map[string]string) {
	r.Helper()
	data := r.ask(path, form, headers)
	return r.connect(path, headers, data), data
}

func (r *rig) connect(path, headers string, data map[string]string) *websocket.Conn {
	r.Helper()
	fingerprint, err := endpoint.NodeFingerprint(r.Tree.Mount, "n1")
	r.Must(err)
	host, port, _ := strings.Cut(r.Address, ":")
	c := endpoint.New(host, port, fingerprint)
	name, value, _ := strings.Cut(headers, ": ")
	c.Header.Set(name, value)
	at := path[1:strings.LastIndexByte(path, '/')] + "/vncwebsocket"
	conn, err := c.Connect(r.Context(), at, url.Values{"port": {data["port"]}, "vncticket": {data["ticket"]}})
	r.Must(err)
	r.Cleanup(func() { conn.Close() })
	r.Must(conn.SetDeadline(time.Now().Add(2 * time.Minute)))
	return conn
}

// TestAShellIsTypedInto by a terminal that says who it is, how large, and what is typed.
func TestAShellIsTypedInto(t *testing.T) {
	r := newRig(t)
	c, data := r.open("/nodes/n1/termproxy", "", resttest.Root)
	say := func(text string) {
		t.Helper()
		_, err := io.WriteString(c, text)
		r.Must(err)
	}
	say(data["user"] + ":" + data["ticket"] + "\n")
	ok := make([]byte, 2)
	if _, err := io.ReadFull(c, ok); err != nil || string(ok) != "OK" {
		t.Fatalf("%q, %v", ok, err)
	}
	say("1:-1:-1:")
	say("1:123:45:")
	line := "stty size; echo $((6*7))ä\n"
	say(fmt.Sprintf("0:%d:%s2", len(line), line))
	var seen bytes.Buffer
	for one := make([]byte, 256); !strings.Contains(seen.String(), "45 123") || !strings.Contains(seen.String(), "42ä"); {
		n, err := c.Read(one)
		if seen.Write(one[:n]); err != nil {
			t.Fatalf("%q, %v", seen.String(), err)
		}
	}
	say("0:5:exit\n")
	if _, err := io.ReadAll(c); err != nil {
		t.Errorf("at the end: %v", err)
	}
}

// TestConsolesAreTheirOwners: the ticket of one caller is nobody else's.
func TestConsolesAreTheirOwners(t *testing.T) {
	r := newRig(t)
	data := r.ask("/nodes/n1/vncshell", "", resttest.Root)
	at := "/api2/json/nodes/n1/vncwebsocket?" + url.Values{"port": {data["port"]}, "vncticket": {"x" + data["ticket"]}}.Encode()
	if status, body := r.Ask("GET", at, resttest.Root, nil); status != http.StatusUnauthorized {
		t.Errorf("%d %s", status, body)
	}
	if status, _ := r.Ask("GET", at, resttest.Ann, nil); status != http.StatusForbidden {
		t.Errorf("somebody else: %d", status)
	}
	// A ticket for her own console of that number, which has ended.
	earlier, err := r.Tree.Who.BoundTicket(binding(method.Caller{User: "ann@pve", Token: "ci"}, "/vms/100", data["port"]))
	r.Must(err)
	at = "/api2/json/nodes/n1/qemu/100/vncwebsocket?" + url.Values{"port": {data["port"]}, "vncticket": {earlier}}.Encode()
	if status, body := r.Ask("GET", at, resttest.Ann, nil); !strings.Contains(body, "has ended") {
		t.Errorf("an earlier ticket: %d %s", status, body)
	}
	r.ask("/nodes/n1/vncshell", "", resttest.Root) // a second console leaves the first one waiting
	greet(t, r.connect("/nodes/n1/vncshell", resttest.Root, data), data["ticket"])
}

// boot begins VM 100 with a screen, until the end of the test.
func (r *rig) boot(screen ...string) {
	r.Helper()
	program, err := exec.LookPath("qemu-system-x86_64")
	if err != nil {
		r.Skip("needs QEMU: ", err)
	}
	vm := exec.Command(program, append(screen, "-nodefaults", "-machine", "pc,accel=tcg", "-m", "32", "-qmp", "unix:"+filepath.Join(r.Guests, "100.qmp")+",server=on,wait=off")...)
	vm.Stderr = os.Stderr
	r.Must(vm.Start())
	r.Cleanup(func() { _ = vm.Process.Kill(); _ = vm.Wait() })
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if _, err := os.Stat(filepath.Join(r.Guests, "100.qmp")); err == nil {
			return
		}
		if time.Now().After(end) {
			r.Fatal("QEMU does not begin")
		}
	}
}

// TestAScreenIsSeen by a client of VNC, which shows the password that it was given.
func TestAScreenIsSeen(t *testing.T) {
	r := newRig(t)
	r.Put("nodes/n1/qemu-server/100.conf", "name: web\n")
	r.boot("-vga", "std", "-vnc", "unix:"+filepath.Join(r.Guests, "100.vnc")+",password=on")
	for _, form := range []string{"websocket=1", "websocket=1&generate-password=1"} {
		c, data := r.open("/nodes/n1/qemu/100/vncproxy", form, resttest.Ann)
		password := data["password"]
		if password == "" {
			password = data["ticket"]
		}
		if width, height := greet(t, c, password); width == 0 || height == 0 {
			t.Errorf("%s: %d x %d", form, width, height)
		}
		r.Must(c.Close())
	}
}

// greet is the beginning of RFC 6143, with the oldest way to show a password.
func greet(t *testing.T, c io.ReadWriter, password string) (width, height uint16) {
	t.Helper()
	read := func(n int) []byte {
		t.Helper()
		b := make([]byte, n)
		if _, err := io.ReadFull(c, b); err != nil {
			t.Fatal(err)
		}
		return b
	}
	write := func(b []byte) {
		t.Helper()
		if _, err := c.Write(b); err != nil {
			t.Fatal(err)
		}
	}
	write(read(12))
	if kinds := read(int(read(1)[0])); !bytes.Contains(kinds, []byte{2}) {
		t.Fatalf("ways to log in: %v", kinds)
	}
	write([]byte{2})
	key := make([]byte, 8)
	copy(key, password)
	for i := range key {
		key[i] = bits.Reverse8(key[i])
	}
	cipher, err := des.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	challenge := read(16)
	cipher.Encrypt(challenge[:8], challenge[:8])
	cipher.Encrypt(challenge[8:], challenge[8:])
	write(challenge)
	if result := binary.BigEndian.Uint32(read(4)); result != 0 {
		t.Fatalf("the password is refused: %d", result)
	}
	write([]byte{1})
	size := read(4)
	return binary.BigEndian.Uint16(size), binary.BigEndian.Uint16(size[2:])
}
