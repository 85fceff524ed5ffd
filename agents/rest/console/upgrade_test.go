package console

import (
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/websocket"
)

// TestAnUpgradeOutlivesItsConsole answers apt's question in a second console, after the first was closed.
func TestAnUpgradeOutlivesItsConsole(t *testing.T) {
	bin := t.TempDir()
	apt := "#!/bin/sh\necho run >>" + bin + "/runs\nprintf '10%%\\r\\033[1mReading %s\\033[0m\\nContinue? ' $1\nread answer\necho got $answer\nexit 100\n"
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	r := newRig(t)
	r.Must(os.WriteFile(bin+"/apt-get", []byte(apt), 0o755))
	ticket, err := r.Tree.Who.Ticket("root@pam")
	r.Must(err)
	csrf, err := r.Tree.Who.CSRFToken("root@pam")
	r.Must(err)
	cookie := "Cookie: PVEAuthCookie=" + url.QueryEscape(ticket)
	attach := func() *websocket.Conn {
		data := r.ask("/nodes/n1/termproxy", "cmd=upgrade", cookie+"\nCSRFPreventionToken: "+csrf)
		c := r.connect("/nodes/n1/termproxy", cookie, data)
		_, err := io.WriteString(c, data["user"]+":"+data["ticket"]+"\n1:80:24:")
		r.Must(err)
		for seen, b := "", make([]byte, 256); !strings.Contains(seen, "Continue?"); {
			n, err := c.Read(b)
			r.Must(err)
			seen += string(b[:n])
		}
		return c
	}
	r.Must(attach().Close())
	second := attach()
	_, err = io.WriteString(second, "0:4:yes\r")
	r.Must(err)
	if rest, _ := io.ReadAll(second); !strings.Contains(string(rest), "got yes") {
		t.Errorf("the second console shows %q, want the answer", rest)
	}
	const want = "Reading dist-upgrade\nContinue? yes\ngot yes\nTASK ERROR: apt-get dist-upgrade: exit status 100\n"
	var logs []string
	for deadline := time.Now().Add(time.Minute); fmt.Sprint(logs) != "["+want+"]"; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("logs of upgrades: %q, want one with %q", logs, want)
		}
		names, _ := filepath.Glob(filepath.Join(r.Guests, "logs/*/*:"+upgradeTask+":*"))
		logs = nil
		for _, name := range names {
			text, _ := os.ReadFile(name)
			logs = append(logs, string(text))
		}
	}
	if runs, _ := os.ReadFile(bin + "/runs"); string(runs) != "run\n" {
		t.Errorf("runs of apt-get: %q, want one", runs)
	}
}
