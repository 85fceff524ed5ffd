package ipam_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
	"etcpve/fixtures/loopback"
)

// startPowerDNS runs Debian's server, and returns the URL of its API and a function that asks it with dig.
func (c *cluster) startPowerDNS() (url string, dig func(question ...string) func() string) {
	const program = "/usr/sbin/pdns_server"
	schema, err := os.ReadFile("/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql")
	for _, name := range []string{program, "sqlite3", "dig"} {
		if _, e := exec.LookPath(name); e != nil || err != nil {
			c.Skip("needs pdns-server, pdns-backend-sqlite3, sqlite3 and bind9-dnsutils")
		}
	}
	dir := c.TempDir()
	create := exec.Command("sqlite3", dir+"/db")
	create.Stdin = strings.NewReader(string(schema))
	c.must(create.Run())
	const apiPort, dnsPort = "18081", "15353"
	host := loopback.Address(1).String()
	ctx, cancel := context.WithCancel(context.Background())
	server := exec.CommandContext(ctx, program, "--no-config", "--socket-dir="+dir, "--launch=gsqlite3", "--gsqlite3-database="+dir+"/db", "--gsqlite3-pragma-synchronous=0",
		"--local-address="+host, "--local-port="+dnsPort, "--api=yes", "--api-key=s3cret", "--webserver-address="+host, "--webserver-port="+apiPort, "--webserver-allow-from=127.0.0.0/8",
		"--security-poll-suffix=", "--cache-ttl=0", "--query-cache-ttl=0", "--negquery-cache-ttl=0", "--zone-cache-refresh-interval=0", "--disable-syslog")
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.must(server.Start())
	c.Cleanup(func() {
		cancel()
		_ = server.Wait()
	})
	return "http://" + host + ":" + apiPort + "/api/v1/servers/localhost", func(question ...string) func() string {
		return func() string {
			out, _ := exec.Command("dig", append([]string{"+short", "+time=2", "@" + host, "-p", dnsPort}, question...)...).Output()
			return strings.Join(slices.Sorted(strings.FieldsSeq(string(out))), " ")
		}
	}
}

func TestNamesInARealPowerDNS(t *testing.T) {
	t.Parallel()
	c := newCluster(t, network("\tdns pd\n\treversedns pd\n\tdnszone example.test\n"))
	url, dig := c.startPowerDNS()
	c.put(sdn.DNSFile, "powerdns: pd\n\turl "+url+"\n\tkey s3cret\n\tttl 300\n")
	client := ipam.NewClient(c.Tree, sdn.Server{Section: sdn.Section{Values: map[string][]string{"url": {url}}}}, "X-API-Key", "", "s3cret")
	addZone := func(name string) {
		c.must(client.Do(t.Context(), http.MethodPost, "/zones", object{"name": name, "kind": "Native", "nameservers": []string{"ns.example.test."}}, nil))
	}
	c.await(func() string { return fmt.Sprint(client.Do(t.Context(), http.MethodGet, "/zones", nil, nil)) }, "<nil>")
	for _, name := range []string{"10.in-addr.arpa.", "0.0.10.in-addr.arpa.", "0.0.d.f.ip6.arpa."} {
		addZone(name)
	}
	c.put(sdn.SubnetsFile, "subnet: z1-10.0.0.0-24\n\tvnet v1\n\tgateway 10.0.0.1\n\nsubnet: z1-fd00::-64\n\tvnet v1\n\tdnszoneprefix six\n\tdhcp-range start-address=fd00::a0,end-address=fd00::ff\n")
	c.apply()
	c.put("nodes/n1/lxc/100.conf", container("web", 1, ""))
	c.runAgent("n1")
	c.awaitStatus("DNS server 'pd': zone example.test does not exist on the server")
	c.await(c.addresses, "")

	addZone("example.test.")
	c.put("nodes/n1/lxc/101.conf", container("Web", 2, ""))
	c.await(dig("web.example.test"), "10.0.0.2 10.0.0.3")
	c.await(dig("AAAA", "web.six.example.test"), "fd00::a0 fd00::a1")
	c.await(dig("v1-gw.example.test"), "10.0.0.1")
	c.await(dig("-x", "fd00::a1"), "web.six.example.test.")
	c.await(dig("+noshort", "+noall", "+answer", "-x", "10.0.0.3"), "3.0.0.10.in-addr.arpa. 300 IN PTR web.example.test.")

	c.put("nodes/n1/lxc/101.conf", container("db", 2, ""))
	c.await(dig("db.example.test"), "10.0.0.3")
	c.await(dig("web.example.test"), "10.0.0.2")
	c.await(dig("-x", "10.0.0.3"), "db.example.test.")

	c.remove("nodes/n1/lxc/100.conf")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.3=101/db fd00::a1=101/db")
	for _, question := range [][]string{{"web.example.test"}, {"AAAA", "web.six.example.test"}, {"-x", "10.0.0.2"}} {
		c.await(dig(question...), "")
	}

	c.put(sdn.ZonesFile, "simple: z1\n\tdhcp dnsmasq\n")
	c.apply()
	c.await(dig("db.example.test"), "")
	c.await(dig("v1-gw.example.test"), "")
}
