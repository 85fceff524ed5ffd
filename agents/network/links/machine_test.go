package links

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"etcpve/cfs/format/interfaces"
	"etcpve/fixtures/await"
	"etcpve/fixtures/debiankernel"
)

// privateMachine runs before a test in its namespaces. It hides what DHCP clients write, too,
// and the hooks with which other packages, such as Samba, would reload their services.
const privateMachine = `mount -t sysfs sysfs /sys; mount -t tmpfs run /run; mkdir /run/etc /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work etc /etc
for dir in /var/lib/dhcp /var/lib/dhcpcd /var/lib/misc /etc/dhcp/dhclient-enter-hooks.d; do if [ -d $dir ]; then mount -t tmpfs state $dir; fi; done
ip link set lo up; exec "$@"`

// rerun runs the test binary in new namespaces, whose processes all end with it.
func rerun(t testing.TB, args ...string) string {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("network namespaces need root")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("unshare", append([]string{"--net", "--mount", "--uts", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", privateMachine, "sh", self}, args...)...)
	cmd.Env = append(os.Environ(), "LINKS_TEST_NAMESPACE=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if bytes.Contains(out, []byte("--- SKIP: "+t.Name()+" ")) {
		t.Skipf("%s", out)
	}
	return string(out)
}

// A machine is the namespace of a test, with an engine for the host's network.
type machine struct {
	testing.TB
	*Engine
}

// enter runs the calling top-level test again in namespaces of its own, and returns nil unless this is that run.
func enter(t *testing.T) *machine {
	t.Helper()
	if os.Getenv("LINKS_TEST_NAMESPACE") == "" {
		t.Parallel()
		t.Log(rerun(t, "-test.v", "-test.run=^"+t.Name()+"$"))
		return nil
	}
	return newMachine(t)
}

func newMachine(t testing.TB) *machine {
	if os.Getenv("LINKS_TEST_NAMESPACE") == "" && !debiankernel.Running() {
		t.Fatal("this is the network of a real machine")
	}
	return &machine{t, &Engine{Owner: Host, Dir: t.TempDir(), OVS: "/nonexistent"}}
}

// as returns the machine with the engine of another owner.
func (m *machine) as(owner string) *machine {
	e := *m.Engine
	e.Owner = owner
	return &machine{m.TB, &e}
}

func (m *machine) sh(format string, args ...any) string {
	m.Helper()
	script := fmt.Sprintf(format, args...)
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		m.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// ip runs commands of ip(8), separated by semicolons, in a namespace or with "" in the machine's.
func (m *machine) ip(namespace, commands string) {
	m.Helper()
	if namespace != "" {
		namespace = "-n " + namespace
	}
	m.sh("ip %s -batch - <<'END'\n%s\nEND", namespace, strings.ReplaceAll(commands, ";", "\n"))
}

// neighbour connects a link of the machine to the link eth0 of a new namespace with some addresses.
func (m *machine) neighbour(namespace, link string, addresses ...string) {
	m.Helper()
	m.ip("", fmt.Sprintf("netns add %s; link add %s type veth peer name eth0 netns %[1]s", namespace, link))
	commands := "link set lo up; link set eth0 up"
	for _, a := range addresses {
		if commands += "; address add dev eth0 " + a; strings.Contains(a, ":") {
			commands += " nodad"
		}
	}
	m.ip(namespace, commands)
}

// guest connects a new namespace to a bridge, as a container is.
func (m *machine) guest(namespace, port, bridge string, addresses ...string) {
	m.Helper()
	m.neighbour(namespace, port, addresses...)
	m.ip("", "link set "+port+" up master "+bridge)
}

// file expands a short form of an interfaces file: each line is a stanza "NAME [FAMILY METHOD]: OPTION; …".
func file(short string) string {
	var b strings.Builder
	for line := range strings.Lines(short) {
		if head, options, _ := strings.Cut(strings.TrimSpace(line)+" ", ": "); strings.TrimSpace(head) != "" {
			fmt.Fprintf(&b, "auto %s\niface %s\n\t%s\n\n", strings.Fields(head)[0], head, strings.ReplaceAll(options, "; ", "\n\t"))
		}
	}
	return b.String()
}

func (m *machine) config(short string) Config {
	m.Helper()
	c, err := FromInterfaces(interfaces.Parse(file(short), nil))
	if err != nil || len(c.Ignored) > 0 {
		m.Fatalf("%v, ignored %v in\n%s", err, c.Ignored, short)
	}
	return c
}

// try applies a file, and allows problems.
func (m *machine) try(short string) Result {
	m.Helper()
	r, err := m.Set(m.Context(), m.config(short))
	if err != nil {
		m.Fatal(err)
	}
	return r
}

// set applies a file, and checks that this works and that nothing is left to do.
func (m *machine) set(short string) Result {
	m.Helper()
	r := m.try(short)
	if r.Err() != nil {
		m.Fatalf("%v\nafter\n%s\nfor\n%s", r.Err(), steps(r), short)
	}
	if again, err := m.Plan(m.Context(), m.config(short)); err != nil || len(again.Steps)+len(again.Problems) > 0 {
		m.Fatalf("the second plan has %v, %v\n%s\nafter\n%s\nfor\n%s", err, again.Err(), steps(again), steps(r), short)
	}
	return r
}

// Err joins the problems.
func (r Result) Err() error {
	var errs []error
	for _, p := range r.Problems {
		errs = append(errs, p)
	}
	return errors.Join(errs...)
}

func steps(r Result) string {
	var lines []string
	for _, s := range r.Steps {
		if lines = append(lines, s.String()); s.Interrupts {
			lines[len(lines)-1] += " !"
		}
	}
	return strings.Join(lines, "\n")
}

// equal compares texts line by line, without indentation.
func (m *machine) equal(what string, got any, want string) {
	m.Helper()
	trim := func(s string) string {
		return regexp.MustCompile(`(?m)^[ \t]+|[ \t]+$`).ReplaceAllString(strings.TrimSpace(s), "")
	}
	if trim(fmt.Sprint(got)) != trim(want) {
		m.Errorf("%s:\n%v\nwant\n%s", what, got, trim(want))
	}
}

func (m *machine) eventually(what string, holds func() bool) {
	m.Helper()
	await.Poller{Interval: 50 * time.Millisecond, State: m.state}.True(m, what, holds)
}

// within calls do on a thread in a namespace, or with "" in the machine's.
func (m *machine) within(namespace string, do func()) {
	if namespace == "" {
		do()
		return
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		handle, err := netns.GetFromName(namespace)
		if err == nil {
			defer handle.Close()
			if err = netns.Set(handle); err == nil {
				do()
			}
		}
		done <- err
	}()
	if err := <-done; err != nil {
		m.Fatal(err)
	}
}

func (m *machine) pings(namespace, address string) (answered bool) {
	m.within(namespace, func() { answered = exec.Command("busybox", "ping", "-c1", "-W1", address).Run() == nil })
	return answered
}

func (m *machine) reaches(namespace, address string) {
	m.Helper()
	m.eventually(namespace+" reaches "+address, func() bool { return m.pings(namespace, address) })
}

func (m *machine) doesNotReach(namespace, address string) {
	m.Helper()
	if m.pings(namespace, address) {
		m.Errorf("%q reaches %s", namespace, address)
	}
}

// connect opens a TCP connection from an address of a namespace to the machine, and returns a check
// that data still passes through it in both directions.
func (m *machine) connect(namespace, from, to string) (check func()) {
	m.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(to, "0"))
	if err != nil {
		m.Fatal(err)
	}
	defer listener.Close()
	var client net.Conn
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: time.Minute}
	if m.within(namespace, func() { client, err = dialer.Dial("tcp", listener.Addr().String()) }); err != nil {
		m.Fatal(err)
	}
	server, err := listener.Accept()
	if err != nil {
		m.Fatal(err)
	}
	go func() { _, _ = io.Copy(server, server) }()
	m.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return func() {
		m.Helper()
		_ = client.SetDeadline(time.Now().Add(time.Minute))
		echo := make([]byte, 5)
		_, err := client.Write([]byte("hello"))
		if err == nil {
			_, err = io.ReadFull(client, echo)
		}
		if string(echo) != "hello" {
			m.Fatalf("the connection to %s is broken: %v\n%s", to, err, m.state())
		}
	}
}

// state describes the machine's network as iproute2 shows it, without what differs from run to run.
func (m *machine) state() string {
	m.Helper()
	var all []struct {
		Ifname, Master, Link, Ifalias string
		Flags                         []string
		MTU                           int
		Linkinfo                      struct {
			Kind  string         `json:"info_kind"`
			Data  map[string]any `json:"info_data"`
			Slave map[string]any `json:"info_slave_data"`
		}
		Addresses []struct {
			Local, Scope string
			Prefixlen    int
		} `json:"addr_info"`
	}
	listing, rest, _ := strings.Cut(m.sh("ip -d -j address; ip route show table all; ip -6 route show table all; bridge fdb"), "\n")
	if err := json.Unmarshal([]byte(listing), &all); err != nil {
		m.Fatal(err)
	}
	var lines []string
	for _, l := range all {
		line := fmt.Sprint(l.Ifname, " ", l.Linkinfo.Kind, " link=", l.Link, " up=", slices.Contains(l.Flags, "UP"), " mtu=", l.MTU, " master=", l.Master, " alias=", l.Ifalias)
		for _, key := range strings.Fields("id local port learning stp_state priority mcast_snooping vlan_filtering mode miimon xmit_hash_policy protocol neigh_suppress isolated") {
			for _, data := range []map[string]any{l.Linkinfo.Data, l.Linkinfo.Slave} {
				if value, is := data[key]; is && (key != "id" || l.Linkinfo.Kind != "bridge" && fmt.Sprint(value)[0] != '0') {
					line += fmt.Sprint(" ", key, "=", value)
				}
			}
		}
		forwarding, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + l.Ifname + "/forwarding")
		lines = append(lines, line+" forwarding="+strings.TrimSpace(string(forwarding)))
		for _, a := range l.Addresses {
			if a.Scope == "global" {
				lines = append(lines, fmt.Sprint(l.Ifname, " address ", a.Local, "/", a.Prefixlen))
			}
		}
	}
	noise := regexp.MustCompile(` (linkdown|onlink|pref medium|table 10\d\d)`)
	for line := range strings.Lines(rest) {
		isFDB := len(line) > 17 && line[2] == ':' && line[5] == ':'
		if strings.HasPrefix(line, "00:00:00:00:00:00") || !isFDB && (!strings.Contains(line, "proto kernel") || strings.Contains(line, "via")) {
			lines = append(lines, strings.TrimSpace(noise.ReplaceAllString(line, "")))
		}
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "\n")
}

// snapshot takes a snapshot for a file, and returns a function that restores it from its JSON.
func (m *machine) snapshot(next string) (restore func()) {
	m.Helper()
	taken, err := m.Snapshot(m.Context(), m.config(next))
	stored, _ := json.Marshal(taken)
	var snapshot Snapshot
	if err != nil || json.Unmarshal(stored, &snapshot) != nil {
		m.Fatal(err, string(stored))
	}
	return func() {
		m.Helper()
		if r, err := m.Restore(m.Context(), snapshot); err != nil || r.Err() != nil {
			m.Fatalf("restore: %v, %v\n%s\nfrom %s", err, r.Err(), steps(r), stored)
		}
	}
}
