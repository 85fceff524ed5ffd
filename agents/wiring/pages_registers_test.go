package wiring

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/user"
	"etcpve/fixtures/long"

	browser "github.com/chromedp/chromedp"
)

// A thing is one of a register: how its form is filled in, and the file that tells of it.
type thing struct {
	at, list, name string
	fields         string // steps, divided by |
	change         string // a field that is changed afterwards
	file, says     string // what a file says while there is such a thing
}

var things = []thing{
	{"permissions/groups", "Groups", "ops", "groupid=ops", "comment=keeps things running", "user.cfg", "group:ops::keeps"},
	{"permissions/users", "Users", "eve@pve", "login=eve|password=open-sesame|password-again=open-sesame|expire=2040-01-01", "email=eve@example.org", "user.cfg", fmt.Sprint(time.Date(2040, 1, 1, 23, 59, 59, 0, time.Local).Unix(), ":::eve@example.org")},
	{"permissions/roles", "Roles", "Looker", "roleid=Looker|privs:VM.Audit=1", "privs:VM.Console=1", "user.cfg", "role:Looker:VM.Audit,VM.Console:"},
	{"permissions/permissions", "Permissions", "/vms admin@pve PVEVMUser", "path=/vms|who=admin@pve|roles=PVEVMUser", "", "user.cfg", "acl:1:/vms:admin@pve:PVEVMUser:"},
	{"permissions/realms", "Realms", "sso", "realm=sso|type=openid|issuer-url=https://127.0.0.1:1/|client-id=page", "comment=one way in", "domains.cfg", "comment one way in"},
	{"highAvailability", "Guests", "vm:100", "sid=vm:100|state=ignored", "comment=matters", "ha/resources.cfg", "comment matters"},
	{"highAvailability", "Rules", "here", "rule=here|type=node-affinity|Select vm:101|nodes:n1=1", "comment=near", "ha/rules.cfg", "comment near"},
	{"storages", "Definitions", "more", "storage=more|type=dir|path=/run/etcpve/more|content:rootdir=0", "content:snippets=1", "storage.cfg", "content images,snippets"},
	{"firewall", "Rules", "0", "macro=SSH", "comment=from outside", "firewall/cluster.fw", "IN SSH(ACCEPT) # from outside"},
	{"firewall", "Security groups", "web", "group=web", "comment=sites", "firewall/cluster.fw", "[group web] # sites"},
	{"guest/100/firewall", "Aliases", "office", "name=office|cidr=10.1.0.0/16", "comment=desks", "firewall/100.fw", "office 10.1.0.0/16 # desks"},
	{"backupJobs", "Backup jobs", "nightly", "schedule=2099-01-01|storage=local|selection=these|Select 100|All settings|id=nightly", "comment=sleep well", "jobs.cfg", "comment sleep well"},
	{"otherJobs", "Scheduled snapshots", "daily", "id=daily|schedule=2099-01-01|Select 100", "schedule=2098-01-01", "jobs.cfg", "schedule 2098-01-01"},
	{"pools", "Pools", "web", "poolid=web", "comment=sites", "user.cfg", "pool:web:sites:"},
	{"settings", "Metric servers", "graph", "id=graph|type=graphite|server=127.0.0.1|port=2003|disable=1", "port=2004", "status.cfg", "port 2004"},
	{"mappings", "USB devices", "stick", "id=stick|map.node=n1|map.id=1234:5678", "map.id=1234:9999", "mapping/usb.cfg", "id=1234:9999"},
	{"mappings", "CPU models", "old", "cputype=old|reported-model=kvm64", "flags=+aes", "virtual-guest/cpu-models.conf", "flags +aes"},
	{"notifications", "Webhooks", "chat", "name=chat|url=http://127.0.0.1:1/|method=post|header.name=X|header.value=y|everything=0", "comment=team", "notifications.cfg", "name=X,value=eQ=="},
	{"notifications", "Matchers", "errors", "name=errors|target=mail-to-root", "match-severity=error", "notifications.cfg", "match-severity error"},
	{"alerts", "Silences", "work", "id=work|until=2040-01-01 18:00|condition=node-offline", "comment=new switch", "alerts.cfg", "comment new switch"},
	{"alerts", "Heartbeats", "outside", "id=outside|url=http://127.0.0.1:1/", "interval=300", "alerts.cfg", "interval 300"},
	{"alerts", "Rules", "early", "id=early|condition=storage-full", "threshold=75", "alerts.cfg", "threshold 75"},
	{"sdn/routing", "Fabrics", "mesh", "id=mesh|protocol=wireguard|ip_prefix=10.255.0.0/24|mtu=1400", "ip_prefix=10.254.0.0/24", "sdn/fabrics.cfg", "ip_prefix 10.254.0.0/24"},
	{"sdn/routing", "Prefix lists", "own", "id=own|entries.action=permit|entries.prefix=10.0.0.0/8", "entries.le=32", "sdn/prefix-lists.cfg", "le=32"},
	{"sdn/routing", "Route maps", "up 10", "route-map-id=up|order=10|action=deny|match.key=metric|match.value=5", "match.value=77", "sdn/route-maps.cfg", "match key=metric,value=77"},
	{"node/n1/network", "Interfaces", "vmbr7", "iface=vmbr7|cidr=10.7.0.1/24", "comments=inner", "../network/interfaces.new", "10.7.0.1/24"},
}

// shownAs are the changes that a list shows in other words.
var shownAs = map[string]string{"content:snippets=1": "Snippet", "privs:VM.Console=1": "Guests: Audit, Console"}

// TestRegistersInTheBrowser adds, changes and removes one of everything that is kept in lists,
// and then looks at the pages as different people do.
func TestRegistersInTheBrowser(t *testing.T) {
	long.Test(t, "browser-daily")
	v := newVisitor(t, "rrdtool", "losetup", "sfdisk")
	v.visitLab(1)
	v.write(example, "name: first\nmemory: 64\ntags: web\n")
	v.write("nodes/n1/qemu-server/101.conf", "name: kept\nmemory: 64\n")
	v.write("nodes/n1/lxc/102.conf", "hostname: box\n")
	v.enterAsRoot()
	if size := v.number(scriptKB); size > 100 {
		t.Errorf("%.0f KB of script come before the first view, more than 100", size)
	}
	v.does("#/guest/101", "More", "High availability", "state=stopped", "Add", ".")
	for _, one := range things {
		v.part(one.at+" "+one.list, one.lives)
	}
	v.part("why HA chose a node", func(v *visitor) {
		v.does("#/guest/101", "?Why this node", "?stopped on n1", "#/highAvailability", "?Armed:", "?101 kept", "?Watchdog", "#/guest/101", "More", "High availability", "?Requested state", "Cancel")
	})
	v.part("sdn/an outside peer", (*visitor).addsOutsidePeer)
	v.part("a network in a pool", (*visitor).poolsNetwork)
	v.part("an expression", (*visitor).keepsExpression)
	v.part("a new secret", (*visitor).regeneratesToken)
	v.part("a rule on a phone", (*visitor).readsRule)
	v.part("a moment", (*visitor).goesBack)
	v.part("graphs", (*visitor).readsGraphs)
	v.part("text stays text", (*visitor).readsMarkup)
	v.part("keyboard", (*visitor).usesKeys)
	v.part("list of guests", (*visitor).exportsList)
	v.part("disk", (*visitor).preparesDisk)
	v.part("appliance", (*visitor).fetchesAppliance)
	v.part("all views", func(v *visitor) { v.checksViews(false) })
	v.part("few rights", (*visitor).hasFewRights)
	v.part("a new cluster", (*visitor).formsCluster)
}

// lives has a thing come, change and go.
func (one thing) lives(v *visitor) {
	v.does("#/"+one.at, one.list+": Add")
	v.does(append(strings.Split(one.fields, "|"), "Add", ".")...)
	if _, value, ok := strings.Cut(one.change, "="); ok {
		v.acts(one.name, "Edit")
		v.does(one.change, "Save", ".")
		v.until(`all('table[aria-label=%q]')[0].textContent.includes(%q)`, one.list, cmp.Or(shownAs[one.change], value))
	}
	v.saved(one.file, one.says)
	v.acts(one.name, "Remove")
	v.does("Remove", ".")
	v.await("the end of "+one.name, func() bool { return !strings.Contains(v.read(one.file), one.says) })
}

func (v *visitor) addsOutsidePeer() {
	v.write("sdn/fabrics.cfg", "wireguard_fabric: all\n\tip_prefix 10.255.0.0/24\n")
	v.does("#/sdn/zones", "#/sdn/routing")
	v.acts("all", "Nodes")
	v.does("?All nodes of the cluster are in this mesh", "Nodes: Add", "node_id=laptop", "role=external")
	v.set("public_key", strings.Repeat("A", 43)+"=")
	v.does("Add")
	v.saved("sdn/fabrics.cfg", "wireguard_node: all_laptop")
	v.does("?laptop", "Close", ".")
	v.write("sdn/fabrics.cfg", "")
}

func (v *visitor) poolsNetwork() {
	v.write("user.cfg", v.read("user.cfg")+"pool:lab::::vnet/office/lan/5,vnet/office/lan/6:\n")
	v.does("#/pool/lab/members")
	v.acts("network/vnet/office/lan/5", "Remove")
	v.does("Remove", ".", "!lan/5", "?vnet/office/lan/6")
	v.saved("user.cfg", "pool:lab::::vnet/office/lan/6:")
}

func (v *visitor) keepsExpression() {
	const line = "\texpression {\"any-of\":[{\"constant\":true},{\"constant\":false}]}\n"
	v.write("notifications.cfg", "matcher: nested\n"+line+"\ttarget mail-to-root\n")
	v.does("#/notifications", "?By its expression")
	v.acts("nested", "Edit")
	v.does("comment=kept", "Save", ".")
	v.saved("notifications.cfg", "comment kept")
	v.saved("notifications.cfg", line)
}

func (v *visitor) regeneratesToken() {
	v.does("#/account", "API tokens: Add", "tokenid=ci", "Add", "?Copy the token now", "Close", ".")
	v.acts("ci", "Edit")
	v.does("regenerate=1", "Save", "?Copy the token now")
	secret := user.Secrets(v.read(user.TokenFile))["root@pam!ci"]
	v.until(`all("dialog *").some((e) => (e.value ?? e.textContent) === %q)`, "root@pam!ci="+secret)
	v.does("Close", ".")
}

// readsRule finds what a rule of the firewall is about, though its columns have no room.
func (v *visitor) readsRule() {
	v.write("firewall/101.fw", "[RULES]\nIN DROP -source 10.1.0.0/16 -dest 10.2.0.1 -p tcp -dport 25\n")
	v.do(browser.EmulateViewport(360, 740))
	defer v.do(browser.EmulateViewport(1440, 740))
	v.does("#/guest/101/firewall", "?tcp 25 10.1.0.0/16 → 10.2.0.1")
}

// acts uses an action of a row, be it a button or in the row's menu.
func (v *visitor) acts(row, action string) {
	v.Helper()
	v.until(`all('[aria-label="%s: %s"], [aria-label="%[1]s: More"], [role=menuitem]').some((b) => {
		if (b.textContent === %[2]q) return !b.click();
		if (b.ariaHasPopup) b.click();
	})`, row, action)
}
