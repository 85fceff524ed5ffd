package console

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/kit/task"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/rest/resttest"
	"etcpve/fixtures/await"
	"etcpve/fixtures/system"
)

// A viewer is remote-viewer on a desktop of its own.
type viewer struct {
	*rig
	dir string
	env []string
	cmd *exec.Cmd
}

// look opens a connection file.
func (r *rig) look(t *testing.T, file string) viewer {
	t.Helper()
	for _, program := range []string{"remote-viewer", "Xvfb", "xdotool"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs a viewer: ", err)
		}
	}
	v := viewer{rig: r, dir: t.TempDir()}
	v.env = append(os.Environ(), "DISPLAY="+desktop(t, v.dir), "HOME="+v.dir, "GDK_BACKEND=x11", "NO_AT_BRIDGE=1")
	r.Must(os.WriteFile(filepath.Join(v.dir, "console.vv"), []byte(file), 0o600))
	v.cmd = exec.CommandContext(t.Context(), "remote-viewer", filepath.Join(v.dir, "console.vv"))
	v.cmd.Env, v.cmd.Stderr = v.env, t.Output()
	r.Must(v.cmd.Start())
	t.Cleanup(func() { _ = v.cmd.Wait() }) // it was killed
	return v
}

func (r *rig) await(what string, reached func() bool) {
	r.Helper()
	await.Poller{Interval: 50 * time.Millisecond}.True(r, what, reached)
}

// shows waits for a stretch of pixels of a colour, given as blue, green and red.
func (v viewer) shows(colour string) {
	v.Helper()
	v.await(fmt.Sprintf("colour %x", colour), func() bool {
		picture, err := os.ReadFile(filepath.Join(v.dir, "Xvfb_screen0"))
		v.Must(err)
		return bytes.Count(picture, []byte(colour)) > 1000
	})
}

// TestAShellIsUsedInAViewer has remote-viewer show a shell by VNC and by SPICE, types a command
// that paints the screen, and closes the viewer.
func TestAShellIsUsedInAViewer(t *testing.T) {
	system.Test(t)
	t.Setenv("PS1", "\x1b[44m          \x1b[m")
	for name, file := range map[string]func(*rig) string{"vncshell": (*rig).vncFile, "spiceshell": (*rig).spiceFile} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			v := r.look(t, file(r))
			v.shows("\xaa\x00\x00")
			keys := exec.Command("xdotool", "mousemove", "300", "200", "click", "1", "type", `printf '\033[48;2;17;34;51m\033[2J'`+"\r")
			keys.Env = v.env
			r.Must(keys.Run())
			v.shows("\x33\x22\x11")
			r.Must(v.cmd.Process.Kill())
			r.await("the end of the task", func() bool {
				f, err := task.Find(r.Tree.Mount, "n1", keyPath, "/nodes/n1")
				return err == nil && f.Status == "OK"
			})
		})
	}
}

// spiceFile is the answer of the API, with the port that the test's proxy has.
func (r *rig) spiceFile() string {
	_, file := r.Ask("POST", "/api2/spiceconfig/nodes/n1/spiceshell", resttest.Root, nil)
	return strings.Replace(file, "127.0.0.1:3128", r.proxy(), 1)
}

// vncFile leads to the websocket by a port, since the viewer knows no websockets.
func (r *rig) vncFile() string {
	console, data := r.open("/nodes/n1/vncshell", "width=640&height=400", resttest.Root)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	r.Must(err)
	var relay sync.WaitGroup
	relay.Go(func() {
		if c, err := l.Accept(); err == nil {
			_ = tunnel.Join(c, console) // the viewer is killed
			console.Close()
		}
	})
	r.Cleanup(func() { l.Close(); relay.Wait() })
	return fmt.Sprintf("[virt-viewer]\ntype=vnc\nhost=127.0.0.1\nport=%d\npassword=%.8s\n", l.Addr().(*net.TCPAddr).Port, data["ticket"])
}
