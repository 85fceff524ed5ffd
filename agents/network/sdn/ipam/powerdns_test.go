package ipam_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/network/sdn/ipam"
	"etcpve/cfs/format/sdn"
	"etcpve/fixtures/guardian"
	"etcpve/fixtures/loopback"
	"etcpve/fixtures/system"
)

// startPowerDNS runs Debian's server on the loopback address of a number, and returns the URL of its API and a function that asks it with dig.
func (c *cluster) startPowerDNS(number byte) (url string, dig func(question ...string) func() string) {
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
	host := loopback.Address(number).String()
	ctx, cancel := context.WithCancel(context.Background())
	server := exec.CommandContext(ctx, program, "--no-config", "--socket-dir="+dir, "--launch=gsqlite3", "--gsqlite3-database="+dir+"/db", "--gsqlite3-pragma-synchronous=0",
		"--local-address="+host, "--local-port="+dnsPort, "--api=yes", "--api-key=s3cret", "--webserver-address="+host, "--webserver-port="+apiPort, "--webserver-allow-from=127.0.0.0/8",
		"--security-poll-suffix=", "--cache-ttl=0", "--query-cache-ttl=0", "--negquery-cache-ttl=0", "--zone-cache-refresh-interval=0", "--disable-syslog")
	guardian.StartChild(c, server)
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

// usePowerDNS starts a server, which is pd in dns.cfg, and returns a client of its API.
func (c *cluster) usePowerDNS(number byte) (client *ipam.Client, dig func(question ...string) func() string) {
	url, dig := c.startPowerDNS(number)
	c.put(sdn.DNSFile, "powerdns: pd\n\turl "+url+"\n\tkey s3cret\n\tttl 300\n")
	client = ipam.NewClient(c.Tree, sdn.Server{Section: sdn.Section{Values: map[string][]string{"url": {url}}}}, "X-API-Key", "", "s3cret")
	c.await(func() string { return fmt.Sprint(client.Do(c.Context(), http.MethodGet, "/zones", nil, nil)) }, "<nil>")
	return client, dig
}

func (c *cluster) addDNSZone(client *ipam.Client, name string) {
	c.must(client.Do(c.Context(), http.MethodPost, "/zones", object{"name": name, "kind": "Native", "nameservers": []string{"ns.example.test."}}, nil))
}

func TestNamesInARealPowerDNS(t *testing.T) {
	system.Test(t)
	t.Parallel()
	c := newCluster(t, network("\tdns pd\n\treversedns pd\n\tdnszone example.test\n"))
	client, dig := c.usePowerDNS(1)
	addZone := func(name string) { c.addDNSZone(client, name) }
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

func TestRecordsOfOthersStayInARealPowerDNS(t *testing.T) {
	system.Test(t)
	t.Parallel()
	c := newCluster(t, network("\tdns pd\n\treversedns pd\n\tdnszone example.test\n"))
	client, dig := c.usePowerDNS(2)
	const forward, reverse = "example.test.", "0.0.10.in-addr.arpa."
	for zone, sets := range map[string][]string{
		forward: {"www A 192.0.2.80", "six AAAA 2001:db8::6", "blog CNAME www.example.test.", "same A 10.0.0.5", "db TXT \"note\"", "standby A 192.0.2.81 disabled"},
		reverse: {"1 PTR router.example.test.", "5 PTR same.example.test."},
	} {
		c.addDNSZone(client, zone)
		for _, set := range sets {
			f := strings.Fields(set)
			rrset := object{"name": f[0] + "." + zone, "type": f[1], "ttl": 60, "changetype": "REPLACE", "records": []object{{"content": f[2], "disabled": len(f) > 3}}}
			c.must(client.Do(t.Context(), http.MethodPatch, "/zones/"+zone, object{"rrsets": []object{rrset}}, nil))
		}
	}
	comment := object{"name": "db." + forward, "type": "A", "changetype": "REPLACE", "comments": []object{{"content": "planned", "account": "admin"}}}
	c.must(client.Do(t.Context(), http.MethodPatch, "/zones/"+forward, object{"rrsets": []object{comment}}, nil))
	dump := func() string {
		var lines []string
		for _, zone := range []string{forward, reverse} {
			var stored struct{ RRSets []object }
			c.must(client.Do(t.Context(), http.MethodGet, "/zones/"+zone, nil, &stored))
			for _, set := range slices.DeleteFunc(stored.RRSets, func(set object) bool { return set["type"] == "SOA" }) {
				lines = append(lines, fmt.Sprint(set))
			}
		}
		return strings.Join(slices.Sorted(slices.Values(lines)), "\n")
	}
	byHand := dump()
	c.apply()
	for i, name := range []string{"www", "six", "blog", "same", "db", "wpad", "standby"} {
		c.put(fmt.Sprintf("nodes/n1/lxc/%d.conf", 100+i), container(name, i, ""))
	}
	c.runAgent("n1")
	c.await(c.addresses, "10.0.0.1=gateway 10.0.0.2=100/www 10.0.0.3=101/six 10.0.0.4=102/blog 10.0.0.5=103/same 10.0.0.6=104/db 10.0.0.7=105/wpad 10.0.0.8=106/standby")
	for _, name := range []string{"www.example.test is not entered for 10.0.0.2", "six.example.test is not", "blog.example.test is not", "standby.example.test is not",
		"the PTR record of 10.0.0.1 is not set to v1-gw.example.test"} {
		c.awaitStatus(name)
	}
	c.await(dig("db.example.test"), "10.0.0.6")
	c.await(dig("wpad.example.test"), "")
	now := dump()
	for _, line := range strings.Split(byHand, "\n") {
		if !strings.Contains(now, line) && !strings.Contains(line, "planned") { // that set has the guest's record now
			t.Errorf("got\n%s\nwant still in it: %s", now, line)
		}
	}
	c.put("nodes/n1/lxc/100.conf", container("shop", 0, ""))
	c.await(dig("shop.example.test"), "10.0.0.2")

	c.remove(sdn.SubnetsFile)
	c.apply()
	c.await(c.addresses, "")
	c.await(dump, byHand)
}
