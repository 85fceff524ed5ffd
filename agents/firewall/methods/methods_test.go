package methods

import (
	"strings"
	"testing"

	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/rest/resttest"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	methods, known := Table(Options{}), map[string]string{
		"PUT /cluster/firewall/options: log_ratelimit accepts":                  "only the name of its format is published",
		"PUT /nodes/{node}/firewall/options: append_input":                      "Proxmox VE always appends its jumps",
		"PUT /nodes/{node}/firewall/options: protection_synflood_burst accepts": methodtest.Narrowed,
		"PUT /nodes/{node}/firewall/options: protection_synflood_rate accepts":  methodtest.Narrowed,
	}
	for _, m := range methods {
		if m.Verb() == "POST" && m.Keys["moveto"] != nil {
			known[m.At+": moveto"] = "a position that no setting overrides, for the web interface"
		}
	}
	methodtest.Check(t, methods, known)
}

func serve(t *testing.T) (*resttest.Tree, *resttest.Server) {
	t.Helper()
	tree := resttest.NewTree(t)
	tree.Put("nodes/n1/qemu-server/100.conf", "")
	tree.Put("firewall/.keep", "")
	return tree, tree.Serve(Table(Options{Tree: tree.Mount, Log: tree.Mount.Path("log")}))
}

func TestRulesHavePositions(t *testing.T) {
	tree, s := serve(t)
	const rules, file = "/nodes/n1/qemu/100/firewall/rules", "firewall/100.fw"
	for _, c := range []struct{ ask, answer, file string }{
		{"POST " + rules + " type=in&action=ACCEPT&macro=ssh&enable=1&comment=from%20home", "null}", "[RULES]\nIN SSH(ACCEPT) # from home\n"},
		{"POST " + rules + " type=out&action=DROP&proto=tcp&dport=25", "null}", "[RULES]\n|OUT DROP -p tcp -dport 25\nIN SSH(ACCEPT) # from home\n"},
		{"POST " + rules + " type=in&action=REJECT&pos=2&enable=1", "null}", "[RULES]\n|OUT DROP -p tcp -dport 25\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"PUT " + rules + "/0 enable=1&delete=dport,proto", "null}", "[RULES]\nOUT DROP\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"PUT " + rules + "/0 moveto=2", "null}", "[RULES]\nIN SSH(ACCEPT) # from home\nOUT DROP\nIN REJECT\n"},
		{"PUT " + rules + "/2 moveto=0", "null}", "[RULES]\nIN REJECT\nIN SSH(ACCEPT) # from home\nOUT DROP\n"},
		{"PUT " + rules + "/0 moveto=3", "null}", "[RULES]\nIN SSH(ACCEPT) # from home\nOUT DROP\nIN REJECT\n"},
		{"PUT " + rules + "/1 moveto=1", "null}", "[RULES]\nIN SSH(ACCEPT) # from home\nOUT DROP\nIN REJECT\n"},
		{"DELETE " + rules + "/1", "null}", "[RULES]\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"DELETE " + rules + "/1?digest=00", `null,"message":"detected modified configuration`, "[RULES]\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"DELETE " + rules + "/7", `null,"message":"no rule at position 7"}`, "[RULES]\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"POST " + rules + " type=in&action=ACCEPT&enable=1&source=%2Bguest/nowhere", `null,"message":"`, "[RULES]\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"POST " + rules + " type=in&action=ACCEPT&source=192.0.2.1%20-p%20udp", `null,"message":"Parameter verification failed.\n","errors":{"source":"`, "[RULES]\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"POST " + rules + " type=in&action=ACCEPT&source=192.0.2.1%0AOUT%20DROP", `null,"message":"Parameter verification failed.\n","errors":{"source":"`, "[RULES]\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
		{"POST " + rules + " type=in&action=ACCEPT&comment=x%0AOUT%20DROP", `null}`, "[RULES]\n|IN ACCEPT # x OUT DROP\nIN SSH(ACCEPT) # from home\nIN REJECT\n"},
	} {
		s.Want([][3]string{{c.ask, c.answer, ""}})
		if got := tree.Read(file); got != c.file {
			t.Fatalf("%s: the file is\n%s\nwant\n%s", c.ask, got, c.file)
		}
	}
	s.Want([][3]string{
		{"GET " + rules + "/1", `{"action":"ACCEPT","comment":"from home","digest":"`, `{"action":"ACCEPT"`},
		{"GET /nodes/n1/lxc/999/firewall/rules", "[]}", `null,"message":"Permission check failed`}, // there is no such guest
		{"GET /cluster/firewall/rules", "[]}", `null,"message":"Permission check failed (/, Sys.Audit)"`},
	})
}

// Ansible's proxmox_firewall creates each rule with its position, and then moves rule 0 there.
func TestThePositionOfANewRuleCanBeIgnored(t *testing.T) {
	tree, s := serve(t)
	tree.Put("datacenter.cfg", "firewall-rule-pos: ignore\n")
	for rules, file := range map[string]string{
		"/nodes/n1/qemu/100/firewall/rules": "firewall/100.fw", "/nodes/n1/firewall/rules": "nodes/n1/host.fw", "/cluster/firewall/rules": "firewall/cluster.fw",
	} {
		s.Want([][3]string{
			{"POST " + rules + " type=in&action=ACCEPT&enable=1&pos=0", "null}", ""},
			{"POST " + rules + " type=in&action=DROP&enable=1&pos=1", "null}", ""},
			{"PUT " + rules + "/0 moveto=2", "null}", ""},
			{"POST " + rules + " type=in&action=REJECT&enable=1&moveto=1", "null}", ""},
		})
		if got, want := tree.Read(file), "[RULES]\nIN ACCEPT\nIN REJECT\nIN DROP\n"; got != want {
			t.Errorf("%s is\n%s\nwant\n%s", file, got, want)
		}
	}
}

func TestNamesStandAboveTheirUse(t *testing.T) {
	tree, s := serve(t)
	const at = "/cluster/firewall"
	denied := `null,"message":"Permission check failed (/, Sys.`
	s.Want([][3]string{
		{"POST " + at + "/rules type=in&action=DROP&enable=1", "null}", denied},
		{"POST " + at + "/aliases name=home&cidr=192.0.2.0/24&comment=us", "null}", denied},
		{"POST " + at + "/aliases name=home&cidr=192.0.2.1", `null,"message":"alias 'home' already exists"`, ""},
		{"PUT " + at + "/aliases/home cidr=192.0.2.7&rename=desk", "null}", denied},
		{"PUT " + at + "/aliases/desk comment=us", "null}", denied},
		{"GET " + at + "/aliases/desk", `{"cidr":"192.0.2.7","comment":"us","digest":"`, denied},
		{"POST " + at + "/ipset name=staff", "null}", denied},
		{"POST " + at + "/ipset/staff cidr=dc/desk&comment=one", "null}", denied},
		{"POST " + at + "/ipset/staff cidr=198.51.100.0/24&nomatch=1", "null}", denied},
		{"POST " + at + "/ipset/staff cidr=198.51.100.0/24", `null,"message":"`, ""},
		{"PUT " + at + "/ipset/staff/198.51.100.0/24 nomatch=0", "null}", denied},
		{"PUT " + at + "/ipset/staff/198.51.100.0%2F24 nomatch=0", "null}", denied},
		{"GET " + at + "/ipset/staff", `[{"cidr":"dc/desk","comment":"one","digest":"`, denied},
		{"DELETE " + at + "/ipset/staff/dc%2Fdesk", "null}", denied},
		{"DELETE " + at + "/ipset/staff", `null,"message":"ipset 'staff' is not empty"`, denied},
		{"GET " + at + "/refs", `[{"comment":"us","name":"desk","ref":"dc/desk","scope":"dc","type":"alias"},{"name":"staff","ref":"+dc/staff","scope":"dc","type":"ipset"}]}`, denied},
		{"POST " + at + "/groups group=web", "null}", denied},
		{"POST " + at + "/groups/web type=in&action=ACCEPT&macro=HTTP&source=%2Bdc/staff&enable=1", "null}", denied},
		{"POST " + at + "/groups group=site&rename=web&comment=c", "null}", denied},
		{"GET " + at + "/groups", `[{"comment":"c","digest":"`, `[{"comment":"c","digest":"`},
		{"DELETE " + at + "/groups/site", `null,"message":"group 'site' is not empty"`, denied},
		{"PUT " + at + "/options enable=1&policy_in=ACCEPT", "null}", denied},
		{"PUT " + at + "/options enable=0&delete=policy_in", "null}", denied},
		{"GET " + at + "/options", `{"digest":"`, denied},
		{"GET " + at + "/macros", `[{"descr":"`, `[{"descr":"`},
		{"GET " + at, `[{"name":"aliases"},{"name":"groups"},{"name":"ipset"},{"name":"macros"},{"name":"options"},{"name":"refs"},{"name":"rules"}]}`, ""},
	})
	const want = "[OPTIONS]\nenable: 0\n\n[ALIASES]\ndesk 192.0.2.7 # us\n\n[ipset staff]\n198.51.100.0/24\n\n[RULES]\nIN DROP\n\n[group site] # c\nIN HTTP(ACCEPT) -source +dc/staff\n"
	if got := tree.Read("firewall/cluster.fw"); got != want {
		t.Errorf("the file is\n%s\nwant\n%s", got, want)
	}
}

func TestARenamedGroupKeepsItsCallers(t *testing.T) {
	tree, s := serve(t)
	files := map[string]string{
		"firewall/cluster.fw": "[RULES]\nGROUP NAME -i eth0\n\n[group NAME] # shut\n# no mail\nOUT SMTP(DROP)\n\n[group webs]\nIN DROP\n",
		"firewall/100.fw":     "[RULES]\r\n|group  NAME# group web\r\nGROUP webs\r\n",
		"nodes/n1/host.fw":    "[RULES]\nGROUP NAME",
	}
	for name, text := range files {
		tree.Put(name, strings.ReplaceAll(text, "NAME", "web"))
	}
	s.Want([][3]string{
		{"POST /cluster/firewall/groups group=webs&rename=web", `null,"message":"group 'webs' already exists"`, ""},
		{"POST /cluster/firewall/groups group=site&rename=web", "null}", ""},
	})
	for name, text := range files {
		if got, want := tree.Read(name), strings.ReplaceAll(text, "NAME", "site"); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestAliasesAndSetsInUseAreRenamedEverywhereAndNotDeleted(t *testing.T) {
	tree, s := serve(t)
	files := map[string]string{
		"firewall/cluster.fw": "[ALIASES]\nALIAS 192.0.2.1\n\n[ipset SET]\n198.51.100.0/24\n\n[ipset other]\nALIAS\n",
		"firewall/100.fw":     "[RULES]\nIN DROP -source +dc/SET -dest ALIAS\n",
	}
	for name, text := range files {
		tree.Put(name, strings.NewReplacer("ALIAS\n", "desk\n", "ALIAS ", "desk ", "SET", "bad").Replace(text))
	}
	s.Want([][3]string{
		{"DELETE /cluster/firewall/ipset/bad?force=1", `null,"message":"firewall/100.fw:2: source: IP set 'bad' is still in use"`, ""},
		{"POST /nodes/n1/qemu/100/firewall/rules type=in&action=DROP&enable=1&source=nobody", `null,"message":"firewall/100.fw:2: source: alias 'nobody' does not exist"`, ""},
		{"POST /cluster/firewall/ipset name=worse&rename=bad", "null}", ""},
		{"PUT /cluster/firewall/aliases/desk cidr=192.0.2.1&rename=lab", "null}", ""},
	})
	for name, text := range files {
		if got, want := tree.Read(name), strings.NewReplacer("ALIAS\n", "lab\n", "ALIAS ", "lab ", "SET", "worse").Replace(text); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestLogOfAGuest(t *testing.T) {
	tree, s := serve(t)
	tree.Put("log", "0 5 - 18/Dec/2026:10:00:00 +0000 starting\n100 6 tap100i0-IN 18/Dec/2026:10:00:01 +0000 DROP: one\n101 6 x 18/Dec/2026:10:00:01 +0000 DROP: no\n100 6 tap100i0-IN 18/Dec/2026:11:00:01 +0000 DROP: two\n")
	s.Want([][3]string{
		{"GET /nodes/n1/firewall/log?limit=1", `[{"n":1,"t":"0 5 - 18/Dec/2026:10:00:00 +0000 starting"}],"total":4}`, `null,"message":"Permission check failed (/nodes/n1, Sys.Syslog)"`},
		{"GET /nodes/n1/qemu/100/firewall/log", `[{"n":1,"t":"100 6 tap100i0-IN 18/Dec/2026:10:00:01 +0000 DROP: one"},{"n":2,"t":"100 6`, `[{"n":1,"t":"100 6`},
		{"GET /nodes/n1/qemu/100/firewall/log?since=1797590000", `[{"n":1,"t":"100 6 tap100i0-IN 18/Dec/2026:11:00:01 +0000 DROP: two"}],"total":1}`, ""},
	})
}

func TestVNetRulesNeedRightsOnTheAppliedZone(t *testing.T) {
	tree, s := serve(t)
	tree.Put("sdn/.running-config", `{"vnets": {"ids": {"mine": {"type": "vnet", "zone": "z1"}, "other": {"type": "vnet", "zone": "z2"}}}}`)
	tree.Put("sdn/vnets.cfg", "vnet: mine\n\tzone z1\n\nvnet: other\n\tzone z1\n\nvnet: fresh\n\tzone z1\n")
	tree.Put("user.cfg", tree.Read("user.cfg")+"acl:1:/sdn/zones/z1:ann@pve:PVESDNAdmin:\n")
	const at, denied = "/cluster/sdn/vnets/", `null,"message":"Permission check failed (/sdn/zones`
	s.Want([][3]string{
		{"PUT " + at + "mine/firewall/options enable=1&policy_forward=DROP", "", "null}"},
		{"POST " + at + "mine/firewall/rules type=forward&action=ACCEPT&enable=1&source=%2Bsdn/mine-all", "", "null}"},
		{"POST " + at + "mine/firewall/rules type=in&action=ACCEPT&enable=1", `null,"message":"`, ""},
		{"GET " + at + "mine/firewall/rules/0", `{"action":"ACCEPT"`, `{"action":"ACCEPT"`},
		{"GET " + at + "fresh/firewall/rules", "[]}", "[]}"},
		{"GET " + at + "other/firewall/rules", "[]}", denied},
		{"PUT " + at + "other/firewall/options enable=1", "null}", denied},
		{"GET " + at + "nowhere/firewall/options", `null,"message":"sdn vnet 'nowhere' does not exist`, denied},
	})
	if got, want := tree.Read("sdn/firewall/mine.fw"), "[OPTIONS]\nenable: 1\npolicy_forward: DROP\n\n[RULES]\nFORWARD ACCEPT -source +sdn/mine-all\n"; got != want {
		t.Errorf("the file is\n%s\nwant\n%s", got, want)
	}
	for who, want := range map[string]int{resttest.Root: 8, resttest.Ann: 4} {
		if _, body := s.Ask("GET", "/api2/json/nodes/n1/qemu/100/firewall/refs", who, nil); strings.Count(body, `"scope":"sdn"`) != want {
			t.Errorf("got %s, want %d sets of the SDN", body, want)
		}
	}
}

func TestARenamedAliasOrSetIsNotMistakenForAGuestsOwn(t *testing.T) {
	tree, s := serve(t)
	const own = "[ALIASES]\noffice 192.0.2.201\n[IPSET staff]\n"
	tree.Put("firewall/cluster.fw", "[ALIASES]\nadm 192.0.2.200\n\n[ipset crew]\n192.0.2.0/24\n")
	tree.Put("firewall/100.fw", own+"!adm\n[RULES]\nIN ACCEPT -source adm -dest +crew\nIN DROP -source dc/adm -dest office\n")
	s.Want([][3]string{
		{"PUT /cluster/firewall/aliases/adm cidr=192.0.2.200&rename=office", "null}", ""},
		{"POST /cluster/firewall/ipset name=staff&rename=crew", "null}", ""},
	})
	const want = own + "!dc/office\n[RULES]\nIN ACCEPT -source dc/office -dest +dc/staff\nIN DROP -source dc/office -dest office\n"
	if got := tree.Read("firewall/100.fw"); got != want {
		t.Errorf("the guest's rules are %q, want %q", got, want)
	}
}

func TestRulesNameGroupsAndSetsAsTheyWereCreated(t *testing.T) {
	_, s := serve(t)
	s.Want([][3]string{
		{"POST /cluster/firewall/groups group=Web2", "null}", ""},
		{"POST /cluster/firewall/ipset name=Office", "null}", ""},
		{"POST /cluster/firewall/rules type=group&action=Web2&enable=1", "null}", ""},
		{"POST /cluster/firewall/rules type=in&action=ACCEPT&enable=1&source=%2BOffice&dest=%2Bdc/Office", "null}", ""},
	})
}

func TestAGuestsRulesFollowItsRenamedAliasOrSet(t *testing.T) {
	tree, s := serve(t)
	tree.Put("firewall/cluster.fw", "[ALIASES]\noffice 192.0.2.200\nhome 192.0.2.9\n\n[IPSET adm]\n192.0.2.0/24\n")
	tree.Put("firewall/100.fw", "[ALIASES]\noffice 192.0.2.201\n[IPSET adm]\n!office\nhome\n[RULES]\n"+
		"IN ACCEPT -source Office -dest +adm # -source office\n|IN DROP -source dc/office -dest guest/office\nIN DROP -source home -dest +dc/adm\n")
	s.Want([][3]string{
		{"PUT /nodes/n1/qemu/100/firewall/aliases/office cidr=192.0.2.201&rename=home", "null}", ""},
		{"POST /nodes/n1/qemu/100/firewall/ipset name=crew&rename=adm", "null}", ""},
	})
	const want = "[ALIASES]\nhome 192.0.2.201\n[IPSET crew]\n!home\ndc/home\n[RULES]\n" +
		"IN ACCEPT -source home -dest +crew # -source office\n|IN DROP -source dc/office -dest guest/home\nIN DROP -source dc/home -dest +dc/adm\n"
	if got := tree.Read("firewall/100.fw"); got != want {
		t.Errorf("the guest's rules are %q, want %q", got, want)
	}
}
