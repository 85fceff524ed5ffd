package iptables

import (
	"net"
	"testing"
	"time"

	"etcpve/agents/firewall"
	"etcpve/agents/firewall/firewalltest"
	"etcpve/agents/kit/host"
	fw "etcpve/cfs/format/firewall"
)

// A TFTP server answers from another port, so its answer leaves the node only by the helper.
// The test asks for all helpers, of which small kernels lack some.
func TestAHelperLetsRelatedPacketsPass(t *testing.T) {
	if !firewalltest.InNamespace(t) {
		return
	}
	buildVNet(t)
	driver := &Driver{Runner: host.System{}}
	in := firewall.Input{
		Cluster: fw.Parse(fw.Cluster, "cluster.fw", "[OPTIONS]\nenable: 1\npolicy_out: DROP\n"),
		Host:    fw.Parse(fw.Host, "host.fw", "[OPTIONS]\nnf_conntrack_helpers: amanda,ftp,irc,netbios-ns,pptp,sane,sip,snmp,tftp\n[RULES]\nIN ACCEPT -p udp -dport 69\n"),
	}
	for _, h := range in.Helpers() {
		if driver.LacksHelper(t.Context(), h) {
			in.Node.MissingHelpers = append(in.Node.MissingHelpers, h.Name)
		}
	}
	rules, problems := firewall.Compile(in)
	reach(t, driver, rules)
	t.Log(problems)

	listen := func(name string, port int) (c *net.UDPConn) {
		if err := within(t, name, func() (err error) { c, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port}); return err }); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(morePatience))
		return c
	}
	client, server, transfer, buffer := listen("outside", 0), listen("host", 69), listen("host", 0), make([]byte, 100)
	if _, err := client.WriteToUDP([]byte("\x00\x01file\x00octet\x00"), &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 69}); err != nil {
		t.Fatal(err)
	}
	_, asker, err := server.ReadFromUDP(buffer)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := transfer.WriteToUDP([]byte("\x00\x03\x00\x01data"), asker); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Read(buffer); err != nil {
		t.Errorf("the data has not passed the firewall: %v", err)
	}
}
