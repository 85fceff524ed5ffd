package wiring

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"etcpve/fixtures/long"
)

// TestObservationsInTheBrowser checks on one node that the page tells what the node knows, to an administrator who is not root.
func TestObservationsInTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "qemu-img")
	v.visitLab(1)
	v.onNode(1, "pveagent qm create 100 --name shop --memory 32 --scsi0 local:0.001")
	v.enter(visitorName)
	v.part("datastore", (*visitor).followsADatastore)
	v.part("notifications", (*visitor).addsAUsefulWebhook)
	v.part("review", (*visitor).reviewsNetworkChanges)
	v.part("bridge", (*visitor).namesZonesOfBridge)
	v.part("discard", (*visitor).discardsAfterRollback)
	v.part("rule", (*visitor).followsAMovedRule)
	v.part("packet", (*visitor).testsAPacket)
	v.part("retention", (*visitor).showsWholeRetention)
	v.part("policy", (*visitor).labelsAPolicy)
}

func (v *visitor) followsADatastore() {
	v.onNode(1, "mkdir /run/etcpve/stores && mount -t tmpfs tmpfs /run/etcpve/stores") // a disk takes minutes to delete its directories
	v.does("#/storages", "Definitions: Add", "storage=safe", "type=datastore", "path=/run/etcpve/stores/safe", "encrypt=1", "Add", "?Keep a copy of this key")
	v.savesPictures("encryption-key")
	if key := v.downloads("Download", "safe.enc"); key != v.read("priv/storage/safe.enc") {
		v.Errorf("the saved key is not that of the storage: %s", key)
	}
	v.onNode(1, "pveagent pvesh create /cluster/backup --id nightly --comment Nightly --schedule 2099-01-01 --all 1 --storage safe && pveagent vzdump 100 --storage safe --notes-template 'before the upgrade of the shop'")
	v.does("Close", "safe: Remove", "?These stop working: Job Nightly.")
	v.savesPictures("remove-storage")
	v.does("Cancel", "#/storage/n1/safe/content", "?before the upgrade")
	v.savesPictures("datastore")
	v.onNode(1, "mv /run/etcpve/stores/safe /run/etcpve/stores/away && mkdir /run/etcpve/stores/safe")
	v.does("#/storages")
	v.until(`all(".state.bad").some((state) => state.textContent === "inactive")`)
	v.savesPictures("inactive-storage")
	v.onNode(1, "pveagent pvesm remove safe")
	v.does("#/backupJobs", "?A job cannot run", "!Every guest is in a backup job", "#/otherJobs", "?Only root@pam can add one")
}

func (v *visitor) addsAUsefulWebhook() {
	bodies := make(chan string, 16)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short one fails the comparison
		select {
		case bodies <- string(body):
		default:
		}
	}))
	server.Listener.Close()
	server.Listener = v.lab.Listen(1)
	server.Start()
	defer server.Close()
	v.does("#/notifications", "Webhooks: Add", "name=chat", "url="+strings.TrimPrefix(server.URL, "http://"), "Add", "?must begin with http://")
	v.savesPictures("webhook")
	v.does("url="+server.URL, "Add", ".", "?all-to-chat")
	v.acts("chat", "Test")
	v.says("test message sent")
	if body := <-bodies; !strings.HasPrefix(body, `{"title": "`) || strings.Contains(body, `""`) {
		v.Errorf("the webhook got %s, want a title and a text", body)
	}
	v.savesPictures("notifications")
	v.acts("chat", "Remove")
	v.isBlocked("Matcher all-to-chat")
	v.does("#/alerts", "?Needs attention", "Silences: Add", "id=late", "until=2020-01-01", "Add", "?this time has passed", "Cancel")
	v.savesPictures("alerts")
}

// withBridges returns a network file for n1 with some bridges, whose stanzas are longer than the context of a diff.
func withBridges(names ...string) string {
	text := "auto eth0\niface eth0 inet static\n\taddress 10.77.0.1/24\n"
	for _, name := range names {
		text += "\nauto " + name + "\niface " + name + " inet manual\n\tbridge-ports none\n\tbridge-stp off\n\tbridge-fd 0\n"
	}
	return text
}

func (v *visitor) hasBridges(names ...string) {
	v.Helper()
	v.write("nodes/n1/interfaces", withBridges(names...))
	v.prints(1, "pveagent pvenode network status", "applied")
}

// isWarned waits for a warning in the dialog on top.
func (v *visitor) isWarned(text string) {
	v.Helper()
	v.until(`document.querySelector("dialog") && all(".alert.warn").some((p) => p.textContent.includes(%q))`, text)
}

// showsDiff waits for a diff with exactly these lines, which a bar divides.
func (v *visitor) showsDiff(lines string) {
	v.Helper()
	v.until(`all(".diff div").map((line) => line.textContent.replace(/\s+/g, " ")).join("|") === %q`, lines)
}

func (v *visitor) reviewsNetworkChanges() {
	v.hasBridges("vmbr3", "vmbr4")
	v.does("#/node/n1/network", "vmbr3: Edit", "mtu=1450", "Save", ".", "vmbr4: Edit", "mtu=9000", "Save", ".")
	v.showsDiff("vmbr3:|+ mtu 1450|vmbr4:|+ mtu 9000")
	v.does("vmbr3: Edit", "cidr=10.77.0.1/16", "Save", ".", "vmbr4: Edit", "gateway=10.5.0.254", "Save", ".", "?eth0 and vmbr3 both have", "?vmbr4 has a gateway")
	v.savesPictures("network-mistakes")
	v.press("Apply")
	v.isWarned("eth0 and vmbr3 both have the address 10.77.0.1")
	v.isWarned("vmbr4 has a gateway, but no address")
	v.does("Cancel", "Discard", "Discard", ".", "!pending")
}

func (v *visitor) namesZonesOfBridge() {
	v.hasBridges("vmbr3")
	v.onNode(1, `pveagent pvesh create /cluster/sdn/zones --zone vl --type vlan --bridge vmbr3 && pveagent pvesh create /cluster/sdn/vnets --vnet vl10 --zone vl --tag 10 &&
		pveagent pvesh set /cluster/sdn; pveagent qm set 100 --net0 virtio,bridge=vl10`)
	v.does("#/sdn/zones", "?vl", "#/node/n1/network", "vmbr3: Remove", "?stop working on this node: vl.", "?until the bridge is back: 100 shop.", "Remove", ".", "?stop working on this node: vl.")
	v.savesPictures("network-review")
	v.does("Apply", "Apply", ".", "#/sdn/vnets")
	v.until(`all("td .state.bad").some((state) => state.textContent.includes("vmbr3")) && !all("td .state.good").length`)
	v.savesPictures("failed-zone")
	v.press("VNets: Add")
	v.until(`all("[name=zone]")[0].value === "vl"`)
	v.press("Cancel")
	v.onNode(1, "pveagent qm set 100 --delete net0 && pveagent pvesh delete /cluster/sdn/vnets/vl10 && pveagent pvesh delete /cluster/sdn/zones/vl && pveagent pvesh set /cluster/sdn")
}

// discardsAfterRollback rolls back a change of the page, and then one of an editor.
func (v *visitor) discardsAfterRollback() {
	v.hasBridges("vmbr3")
	v.write("nodes/n1/config", v.read("nodes/n1/config")+"network-confirm: manual\nnetwork-timeout: 600\n")
	discards := func() {
		v.Helper()
		v.does("Discard", "Discard", "!The last change was rolled back", "!vmbr9", "!mtu 1400")
		if got, want := v.read("nodes/n1/interfaces"), withBridges("vmbr3"); got != want {
			v.Errorf("got the file\n%s\nwant\n%s", got, want)
		}
		v.prints(1, "cat /etc/pve/.status/nodes/n1/interfaces", "^state: applied")
		v.script(`document.querySelectorAll(".note [aria-label=Close]").forEach((close) => close.click())`)
	}
	v.does("#/node/n1/network", "Interfaces: Add", "?Ports", "iface=vmbr9", "Add", ".", "?vmbr9:", "Apply", "Apply", "?It is rolled back in 9 min")
	v.await("the new bridge", func() bool { return v.hasLink("vmbr9") })
	v.does("Roll back", "?The last change was rolled back")
	discards()

	v.write("nodes/n1/interfaces", withBridges("vmbr3")+"\tmtu 1400\n")
	v.does("Roll back", "?The last change was rolled back")
	v.showsDiff("vmbr3:|+ mtu 1400")
	v.savesPictures("rolled-back")
	v.does("Try again", "?may be interrupted")
	v.showsDiff("vmbr3:|+ mtu 1400")
	v.press("Cancel")
	discards()
}

func (v *visitor) testsAPacket() {
	v.onNode(1, "pveagent qm set 100 --net0 virtio,bridge=vmbr3,firewall=1")
	v.write("firewall/100.fw", "[OPTIONS]\nenable: 1\n\n[RULES]\nIN HTTPS(ACCEPT)\n")
	v.write("firewall/cluster.fw", "[OPTIONS]\nenable: 1\npolicy_in: ACCEPT\n")
	v.does("#/guest/100/firewall", "Options: Test a packet", "dport=443")
	v.savesPictures("packet")
	v.does("Test", "?The packet passes.", "?443", "Close", "Options: Test a packet", "dport=22", "Test", "?The packet is blocked (DROP).")
	v.savesPictures("packet-blocked")
	v.press("Close")
}

func (v *visitor) showsWholeRetention() {
	const job = "vzdump: hourly\n\tschedule 2099-01-01\n\tall 1\n\tstorage local\n\tprune-backups "
	v.write("jobs.cfg", job+"keep-hourly=3,keep-last=2\n")
	v.does("#/backupJobs", "@hourly")
	v.until(`all("[name='prune-backups.keep-hourly']")[0].value === "3"`)
	v.savesPictures("retention")
	v.does("prune-backups.keep-hourly=", "prune-backups.keep-last=", "Save", ".")
	if text := v.read("jobs.cfg"); strings.Contains(text, "prune-backups") {
		v.Errorf("the emptied retention stays:\n%s", text)
	}
	v.write("jobs.cfg", strings.Replace(job, "hourly", "forever", 1)+"keep-all=1\n")
	v.does("@forever", "?Nothing is pruned", "Cancel")
}

// hasLabels waits until the open form has exactly these labels, which a bar divides. A required field has a star.
func (v *visitor) hasLabels(labels string) {
	v.Helper()
	v.until(`all(".field > label").map((label) => label.textContent).join("|") === %q`, labels)
}

func (v *visitor) labelsAPolicy() {
	v.does("#/node/n1/maintenance", "Policies for moving guests: Add")
	v.savesPictures("policy")
	v.hasLabels("ID *|During a drain|Balance automatically|Guests|Tags|Pool|Comment")
	v.does("id=gpu", "on-drain=shutdown", "Select 100", "Add", ".")
	v.saved("maintenance.cfg", "\tvmid 100\n")
	v.until(`!all("th").some((head) => head.textContent.includes("VLAN"))`)
}

func (v *visitor) followsAMovedRule() {
	const rule = "pveagent pvesh create /nodes/n1/qemu/100/firewall/rules --type in --action ACCEPT --proto tcp --dport "
	v.onNode(1, rule+"22")
	v.does("#/guest/100/firewall", "0: Edit", "comment=remote login")
	v.onNode(1, rule+"80")
	v.does("Save", ".")
	if text := v.read("firewall/100.fw"); !regexp.MustCompile(`-dport 22.*# remote login`).MatchString(text) {
		v.Errorf("the comment is not on the rule that was edited:\n%s", text)
	}
}
