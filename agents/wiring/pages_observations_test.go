package wiring

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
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
	v.part("rule", (*visitor).followsAMovedRule)
}

func (v *visitor) followsADatastore() {
	v.onNode(1, "mkdir /run/etcpve/stores && mount -t tmpfs tmpfs /run/etcpve/stores") // a disk takes minutes to delete its directories
	v.does("#/storages", "Definitions: Add", "storage=safe", "type=datastore", "path=/run/etcpve/stores/safe", "encrypt=1", "Add", "?Keep a copy of this key")
	v.savesPictures("encryption-key")
	if key := v.downloads("Download", "safe.enc"); key != v.read("priv/storage/safe.enc") {
		v.Errorf("the saved key is not that of the storage: %s", key)
	}
	v.onNode(1, "pveagent pvesh create /cluster/backup --id nightly --comment Nightly --schedule 2099-01-01 --all 1 --storage safe && pveagent vzdump 100 --storage safe --notes-template 'before the upgrade of the shop'")
	v.does("Close", "safe: Remove", "?These stop working: Job nightly.")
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

// upgradingApt has one update until it has installed it. It fails while the node has a certain file.
const upgradingApt = `#!/bin/sh
case "$*" in
*--simulate*) [ -e /run/etcpve/upgraded ] || echo 'Inst bash [1.0] (99.0 Debian:12/stable [amd64])' ;;
*dist-upgrade*) [ ! -e /run/etcpve/broken ] || exit 100; date +%s%N >/run/etcpve/upgraded ;;
esac
`

// TestMaintenanceInTheBrowser updates three nodes, drains one, and runs a job on two.
func TestMaintenanceInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-img")
	v.must(os.WriteFile(v.dir+"/apt-get", []byte(upgradingApt), 0o755))
	v.visitLab(3)
	v.enter(visitorName)
	v.part("rolling update", (*visitor).updatesAllNodes)
	v.onNode(1, "pveagent qm create 100 --name shop --memory 32 --scsi0 local:0.001")
	v.onNode(3, "pveagent qm create 103 --name mail --memory 32 --scsi0 local:0.001 && pveagent qm create 104 --name wiki --memory 32")
	v.part("drain", (*visitor).showsADrain)
	v.part("jobs", (*visitor).showsEachNodesRun)
}

func (v *visitor) updatesAllNodes() {
	v.does("#/updates", "?99.0", "?n1, n2, n3") // so no node uses the machine's apt-get
	v.onNode(2, "touch /run/etcpve/broken")
	v.does("Rolling update: Start", "reboot=never", "Start", "?exit status 100")
	v.savesPictures("failed-update")
	if _, err := v.lab.Exec(3, "test -e /run/etcpve/upgraded"); err == nil {
		v.Error("n3 was upgraded after n2 had failed")
	}
	v.onNode(2, "rm /run/etcpve/broken")
	v.does("Rolling update: Resume", "!exit status 100")
	var times []string
	for node := 1; node <= 3; node++ {
		times = append(times, v.prints(node, "cat /run/etcpve/upgraded", `^\d+`))
	}
	if !slices.IsSorted(times) {
		v.Errorf("the nodes were upgraded at %v, want one after the other", times)
	}
	v.until(`all("[aria-label='Rolling update: Start']").length`)
}

func (v *visitor) showsADrain() {
	v.does("#/node/n2/maintenance", "*: Drain", "Drain", ".", "?n2 (drained)", "#/nodes")
	v.until(`all("td .state.warn").some((state) => state.textContent === "drained")`)
	v.savesPictures("drained-node")
	v.does("#/guest/100", "Migrate")
	v.until(`all("[name=target]")[0].value === "n3"`)
	v.does("target=n2", "?n2 is drained for maintenance")
	v.savesPictures("migrate-to-drained")
	v.press("Cancel")
	v.onNode(1, "pveagent pvenode undrain n2")
	v.does("!(drained)")
}

func (v *visitor) showsEachNodesRun() {
	v.onNode(1, "pveagent pvesh create /cluster/backup --id nightly --comment Nightly --schedule 2099-01-01 --vmid 100,103 --storage local")
	v.does("#/backupJobs", "nightly: Run now", "Run now", ".")
	v.until(`all("td button .state.good").map((run) => run.textContent.slice(0, 3)).join() === "n1:,n3:"`)
	v.savesPictures("job-runs")
	v.does("nightly: More", "Edit", "?2 selected", "selection=all", "selection=these", "?2 selected", "Cancel")
	v.does("#/guest/100/backups", "*: More", "Restore as new guest", "node=n2", "vmid=120", "Restore", ".")
	v.saved("nodes/n2/qemu-server/120.conf", "name: shop")
	v.does("#/replication", "Replication: Add", "guest=100")
	v.isBlocked("no volume on a local storage")
}
