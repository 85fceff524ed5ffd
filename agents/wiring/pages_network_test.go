package wiring

import (
	"testing"

	browser "github.com/chromedp/chromedp"

	"etcpve/fixtures/long"
)

// hasLink reports whether the first node has a network interface.
func (v *visitor) hasLink(name string) bool {
	_, err := v.lab.Exec(1, "ip link show dev "+name)
	return err == nil
}

// appliesSDN builds a zone with a VNet and a subnet, which the node gets only when they are applied.
func (v *visitor) appliesSDN() {
	v.write("nodes/n1/qemu-server/140.conf", "name: routed\nmemory: 16\n")
	v.does("#/sdn/zones", "Zones: Add", "type=vxlan", "?Peers", "type=simple", "!Peers", "zone=lab", "ipam=pve", "Add", ".", "VNets", "VNets: Add", "vnet=inner", "zone=lab", "Add", ".")
	v.does("inner: Subnets", "Subnets: Add", "subnet=10.98.0.0/24", "gateway=10.98.0.1", "Add", "?10.98.0.1", "Close", "?10.98.0.0/24 (new)")
	if v.hasLink("inner") {
		v.Error("the VNet exists before it is applied")
	}
	v.does("Apply", "Apply", ".", "!(new)")
	v.await("the VNet's bridge", func() bool { return v.hasLink("inner") })
	v.does("#/guest/140/hardware", "Add", "Network device", "net0.bridge=inner", "Add", ".", "#/sdn/topology")
	v.until(`["n1", "lab", "inner", "140 routed"].every((name) => all(".topology text").some((text) => text.textContent === name))`)
	v.does("Addresses", "?10.98.0.1", "?Gateway")
}

// rollsNetworkBack adds a bridge, watches the countdown and rolls the change back; then it applies it again and keeps it.
func (v *visitor) rollsNetworkBack() {
	v.write("nodes/n1/config", v.read("nodes/n1/config")+"network-confirm: manual\nnetwork-timeout: 600\n")
	v.does("#/node/n1/network", "Interfaces: Add", "?Ports", "iface=vmbr9", "cidr=10.97.0.1/24", "Add", ".", "?vmbr9:", "Apply", "Apply", "?It is rolled back in 9 min")
	v.await("the new bridge", func() bool { return v.hasLink("vmbr9") })
	v.does("Roll back", "?The last change was rolled back")
	v.await("the end of the new bridge", func() bool { return !v.hasLink("vmbr9") })
	v.script(`document.querySelectorAll(".note [aria-label=Close]").forEach((close) => close.click())`) // of the task that was rolled back
	v.does("Try again", "Try again", "Keep the change", "!It is rolled back in", ".")
	if !v.hasLink("vmbr9") {
		v.Error("the confirmed bridge does not exist")
	}
}

// TestTheFirstBridgeInTheBrowser gives the bridge a wrong address. The lab's forwarder would reach the
// node at any address, so a script leaves all requests after the apply without an answer.
func TestTheFirstBridgeInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t)
	v.visitLab(1)
	v.onNode(1, `mkdir -p /etc/network; printf 'allow-hotplug eth0\niface eth0 inet static\n\taddress 10.77.0.1/24\n' >/etc/network/interfaces`)
	v.write("nodes/n1/config", v.read("nodes/n1/config")+"network-confirm: manual\nnetwork-timeout: 600\n")
	v.enterAsRoot()
	v.does("#/node/n1/network", "Interfaces: Add", "?Ports", "bridge_ports:eth0=1", "?DHCP of eth0 move to this interface", "cidr=10.97.0.1/24", "Add", ".", "?vmbr0:")
	v.script(`{
		const send = window.fetch;
		let isCutOff = false;
		window.fetch = (url, request) => {
			if (isCutOff) return new Promise(() => {});
			isCutOff = request?.method === "PUT";
			return send(url, request);
		};
	}`)
	v.does("Apply", "Apply", "?It is rolled back in 9 min", "?Open the node at its new address 10.97.0.1")
	v.prints(1, "ip -o -4 address show vmbr0", "10.97.0.1/24")
}

// TestAChangeThatCutsTheBrowserOffIsRolledBack has the browser reach the node from another machine, at an address that the node then loses.
func TestAChangeThatCutsTheBrowserOffIsRolledBack(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t)
	v.visitLab(1)
	v.lab.Do("node", "2")
	const address = "ip -o -4 address show eth0"
	v.write("nodes/n1/config", v.read("nodes/n1/config")+"network-timeout: 30\n")
	v.write("nodes/n1/interfaces", "auto eth0\niface eth0 inet static\n\taddress 10.77.0.1/24\n")
	v.prints(1, "pveagent pvenode network status", "applied")
	v.do(browser.Navigate("https://" + v.lab.ForwardFrom(2, "10.77.0.1:8006") + "/#/node/n1/network"))
	v.enter(visitorName)
	v.does("eth0: Edit", "cidr=10.97.0.1/24", "Save", ".", "Apply", "Apply")
	v.prints(1, address, "10.97.0.1/24")
	v.does("?Open the node at its new address 10.97.0.1")
	v.savesPictures("cut-off")
	v.prints(1, address, "10.77.0.1/24")
	v.does("?The last change was rolled back", "!No connection", "Discard", "Discard", "!The last change was rolled back")
	v.saved("nodes/n1/interfaces", "address 10.77.0.1/24")
}
