package wiring

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/await"
	"etcpve/fixtures/long"
	"etcpve/fixtures/loopback"
)

// TestPagesBehindReverseProxies reaches the second node of a lab through the first, and that through real proxies.
func TestPagesBehindReverseProxies(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "nginx", "haproxy", "caddy")
	v.visitLab(2)
	v.onNode(1, `printf 'PROXY_REAL_IP_HEADER=X-Forwarded-For\nPROXY_REAL_IP_ALLOW_FROM=127.0.0.1\n' >/etc/default/pveproxy`)
	v.write("nodes/n2/pveproxy-ssl.key", v.read("nodes/n2/pve-ssl.key"))
	v.write("nodes/n2/pveproxy-ssl.pem", v.read("nodes/n1/pve-ssl.pem"))
	node := v.lab.Forward(1, 8006)
	const nginx, haproxy, caddy = "nginx -e stderr -c", "haproxy -db -f", "caddy run --adapter caddyfile --config"
	for i, c := range []struct{ name, command, extra string }{
		{"nginx", nginx, ""},
		{"nginx-host-without-port", nginx, "proxy_set_header Host $host;"},
		{"haproxy", haproxy, ""},
		{"haproxy-other-host", haproxy, "http-request set-header Host n1"},
		{"caddy", caddy, ""},
		{"caddy-other-host", caddy, "header_up Host {upstream_hostport}"},
	} {
		v.part(c.name, func(v *visitor) {
			v.url = v.startProxy(c.command, node, c.extra)
			v.worksBehindProxy(c.name)
			v.limitsEachClient(loopback.Address(byte(20+i)).String(), loopback.Address(byte(40+i)).String())
		})
	}
	v.part("a node whose key does not fit", func(v *visitor) { // yet the calls above were forwarded to it
		v.prints(1, "exec -a etcpve pveagent health", `nodes/n2/pveproxy-ssl.pem: the certificate is not served`)
	})
	v.part("a node with a key outside the tree and one suite", func(v *visitor) {
		v.onNode(2, `cp /etc/pve/nodes/n1/pve-ssl.key /etc/default/api.key && rm /etc/pve/local/pveproxy-ssl.key &&
			printf 'TLS_KEY_FILE=/etc/default/api.key\nCIPHERSUITES=TLS_AES_256_GCM_SHA384\nDISABLE_TLS_1_2=1\n' >/etc/default/pveproxy`)
		v.prints(2, "openssl s_client -brief -connect 127.0.0.1:8006 -ciphersuites TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384 </dev/null 2>&1",
			`Ciphersuite: TLS_AES_256_GCM_SHA384\s+Peer certificate: .*CN ?= ?n1\b`)
		v.prints(1, "exec -a pvesh pveagent get /nodes/n2/time", "timezone")
		v.prints(2, "pvecm check /etc/pve | grep -c pveproxy || true", `^0\s*$`)
	})
	v.part("a node that shuts the other out", func(v *visitor) {
		v.onNode(2, "echo LISTEN_IP=127.0.0.1 >/etc/default/pveproxy")
		v.prints(2, "ss -Hltn | grep -Eo '[^ ]+:(3128|8006)' | sort", `^127.0.0.1:3128\s+127.0.0.1:8006\s*$`)
		v.prints(2, "pvecm check /etc/pve", `node n1 \(\S+\) cannot forward API calls`)
		v.prints(1, "exec -a etcpve pveagent health", `node n1 \(\S+\) cannot forward API calls`)
	})
}

// startProxy runs a proxy with its configuration from testdata and one more line, and returns its URL.
func (v *visitor) startProxy(command, node, extra string) string {
	v.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	v.must(err)
	dir, address, argv := v.TempDir(), free.Addr().String(), strings.Fields(command)
	template, err := os.ReadFile("testdata/proxies/" + argv[0] + ".conf")
	v.must(err)
	config := strings.NewReplacer("DIR", dir, "ADDRESS", address, "NODE", node, "EXTRA", extra).Replace(string(template))
	v.must(os.WriteFile(dir+"/config", []byte(config), 0o600))
	v.must(os.WriteFile(dir+"/pair.pem", []byte(v.read("nodes/n1/pve-ssl.pem")+v.read("nodes/n1/pve-ssl.key")), 0o600))
	said, proxy := &output{}, exec.CommandContext(v.Context(), argv[0], append(argv[1:], dir+"/config")...)
	proxy.Env, proxy.Stdout, proxy.Stderr = []string{"HOME=" + dir}, said, said
	v.must(free.Close())
	v.must(proxy.Start())
	v.Cleanup(func() { _ = proxy.Wait() }) // the context has killed it
	await.Poller{State: said.String}.Until(v, argv[0], func() error {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
		}
		return err
	})
	return "https://" + address + "/"
}

func (v *visitor) worksBehindProxy(name string) {
	v.do(browser.Navigate(v.url))
	v.enter(visitorName)
	v.script(`window.seen = ""; window.events = new EventSource("/events"); events.onmessage = (e) => { seen += e.data; }; undefined`)
	v.until("events.readyState === EventSource.OPEN")
	v.write("datacenter.cfg", "#"+name+"\n")
	v.until(`seen.includes("datacenter.cfg")`)
	v.deleteTicket()
	v.enterAsRoot()
	v.refusesOtherOrigins()
	file := filepath.Join(v.TempDir(), name+".iso")
	v.must(os.WriteFile(file, make([]byte, 2<<20), 0o644))
	v.uploads(file)
	if _, err := os.Stat(v.dir + "/shared/template/iso/foreign.iso"); err == nil {
		v.Error("a page of another origin has uploaded a file")
	}
	v.do(browser.Navigate(v.url + "?console=shell&xtermjs=1&node=n2"))
	v.shell("echo $((6*7)) $(hostname)", `42\sn2`)
	v.deleteTicket()
}

// refusesOtherOrigins tries a login, an upload and a console with a valid ticket from another port of
// the same host, to which the browser adds the session's cookie, and from another host.
func (v *visitor) refusesOtherOrigins() {
	other := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>another site") }))
	defer other.Close()
	for _, page := range []string{other.URL, strings.Replace(other.URL, "127.0.0.1", "localhost", 1)} {
		console, err := browser.Run(v.at, browser.Evaluate[string](`(async () => {
			const ask = async (...request) => (await (await fetch(...request)).json()).data;
			const { CSRFPreventionToken } = await ask("/session");
			const { port, ticket } = await ask("/api2/json/nodes/n2/termproxy", { method: "POST", headers: { CSRFPreventionToken } });
			return "wss://" + location.host + "/api2/json/nodes/n2/vncwebsocket?" + new URLSearchParams({ port, vncticket: ticket });
		})()`, browser.EvalAwaitPromise))
		v.must(err)
		v.do(browser.Navigate(page))
		v.script(fmt.Sprintf(`(async () => {
			await new Promise((onerror, fail) => Object.assign(new WebSocket(%q, ["binary"]), { onerror, onopen: () => fail(new Error("the console has opened")) }));
			const post = (path, body) => fetch(%q + path, { method: "POST", mode: "no-cors", credentials: "include", body });
			const form = new FormData();
			form.set("content", "iso");
			form.set("filename", new File(["x"], "foreign.iso"));
			await post("api2/json/nodes/n2/storage/local/upload", form);
			await post("session", new URLSearchParams({ username: %q, password: %q }));
		})()`, console, v.url, visitorName, visitorPassword))
		v.do(browser.Navigate(v.url))
		v.until(`document.querySelector(".top > .drops")?.textContent === "root@pam"`)
	}
}

// limitsEachClient sends wrong passwords from one address that claims to be another.
func (v *visitor) limitsEachClient(guesser, bystander string) {
	logIn := func(from, claimed, password string, want ...int) {
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		transport := &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
		request, _ := http.NewRequestWithContext(v.Context(), "POST", v.url+"api2/json/access/ticket?username="+visitorName+"&password="+password, nil)
		request.Header.Set("X-Forwarded-For", claimed)
		answer, err := transport.RoundTrip(request)
		if err != nil {
			v.Error(err)
			return
		}
		defer answer.Body.Close()
		if body, _ := io.ReadAll(answer.Body); !slices.Contains(want, answer.StatusCode) {
			v.Errorf("from %s as %s: got %d %s, want %d", from, claimed, answer.StatusCode, body, want)
		}
	}
	var guesses sync.WaitGroup
	for range 5 {
		guesses.Go(func() { logIn(guesser, bystander, "wrong", http.StatusUnauthorized) })
	}
	guesses.Wait()
	logIn(guesser, "192.0.2.1", visitorPassword, http.StatusTooManyRequests)
	logIn(bystander, guesser, visitorPassword, http.StatusOK)
	// The cluster log takes 30 failures a minute, which the earlier proxies may have used up.
	v.await("the guesser's address in the cluster log", func() bool {
		if strings.Contains(v.lab.Read(1, ".clusterlog"), "rhost="+guesser+" ") {
			return true
		}
		logIn(guesser, bystander, "wrong", http.StatusUnauthorized, http.StatusTooManyRequests)
		return false
	})
}
