package methods

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"etcpve/agents/kit/method/methodtest"
	"etcpve/agents/kit/sample"
	"etcpve/agents/rest/resttest"
)

func TestMethodsAreThoseOfProxmoxVE(t *testing.T) {
	methodtest.Check(t, Table(Options{}), map[string]string{
		"GET /: not a method":                        "the published API leaves out its root",
		"GET /etcpve/guest-ids":                      "a dialog notices that another guest has got the VMID",
		"GET /etcpve/volume-users":                   "a dialog names the guests that lose a volume",
		"GET /cluster/resources: type":               "the Ceph cluster is a resource too",
		"PUT /cluster/options: firewall-rule-pos":    "a setting of our own",
		"PUT /cluster/options: consent-text accepts": "it may also be plain text",
		"PUT /cluster/options: ha-lease":             "a setting of our own",
		"PUT /cluster/options: require-kvm":          "a setting of our own",
		"PUT /cluster/options: restore-power":        "a setting of our own",
		"PUT /cluster/options: trash-days":           "a setting of our own",
		"PUT /cluster/options: sdn-apply":            "a setting of our own",
		"PUT /cluster/jobs/realm-sync/{id}: needs":   "judged by the realm that the job has",
		"PUT /cluster/options: next-id":              "the file itself takes it within limits only",
		"POST /cluster/config/join: hostname":        "no option of a command begins it",
		"POST /cluster/config/join: fingerprint":     "the same pattern, by its name",
		"POST /etcpve/invitation":                    "what pvecm joininfo prints, for who joins by the API",

		"POST /etcpve/quorum":    "Proxmox VE has only pvecm for it",
		"POST /etcpve/witness":   "Proxmox VE has only pvecm for it",
		"DELETE /etcpve/witness": "Proxmox VE has only pvecm for it",

		"GET /etcpve/profiles/vm":         "profiles are our own",
		"POST /etcpve/profiles/vm":        "profiles are our own",
		"PUT /etcpve/profiles/vm/{id}":    "profiles are our own",
		"DELETE /etcpve/profiles/vm/{id}": "profiles are our own",
		"GET /etcpve/profiles/ct":         "profiles are our own",
		"POST /etcpve/profiles/ct":        "profiles are our own",
		"PUT /etcpve/profiles/ct/{id}":    "profiles are our own",
		"DELETE /etcpve/profiles/ct/{id}": "profiles are our own",
	})
}

func serve(t testing.TB) (*resttest.Tree, *resttest.Server) {
	t.Helper()
	tree := resttest.NewTree(t)
	return tree, tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Who: tree.Who}))
}

// measured is a tree with VM 100, which ann may see, and container 101 on another node.
func measured(t *testing.T) *resttest.Server {
	t.Helper()
	tree, s := serve(t)
	tree.Put(".members", `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1,"ip":"10.0.0.1"},"n2":{"online":0}}}`)
	tree.Put("nodes/n1/qemu-server/100.conf", "tags: b;a\nlock: backup\n")
	tree.Put("nodes/n2/lxc/101.conf", "tags: c\n")
	tree.Put("ha/resources.cfg", "vm: 100\n\tmax_restart 2\n")
	tree.Put("storage.cfg", "dir: one\n\tpath /x\n\tcontent iso\n\tnodes n1\n")
	at := time.Unix(1700000000, 0)
	tree.Put(".rrd", sample.Node{Name: "n1", Time: at, CPUs: sample.Count(2), Memory: sample.Count(64)}.Line()+
		sample.Guest{VMID: 100, Name: "web", Status: "running", Time: at, Uptime: sample.Count(5), CPU: sample.Share(0.5), CPUs: sample.Count(1)}.Line()+
		sample.Storage{Node: "n1", ID: "one", Time: at, Total: sample.Count(9), Used: sample.Count(3)}.Line())
	tree.Put(".clusterlog", `{"data":[{"uid":7,"time":1,"pri":6,"tag":"x","pid":2,"node":"n1","user":"root@pam","msg":"hello"}]}`)
	return s
}

func TestANewGuestIsListedWithItsSettingsBeforeItsNextSample(t *testing.T) {
	tree, s := serve(t)
	tree.Put("nodes/n1/qemu-server/100.conf", "cores: 3\nmemory: 64\nname: web\n")
	tree.Put("nodes/n1/lxc/101.conf", "hostname: db\nmemory: 32\n")
	reserved := func(vmid uint32, name string) string {
		return sample.Guest{VMID: vmid, Name: name, Status: "stopped", Time: time.Unix(1700000000, 0), CPUs: sample.Count(8), Memory: sample.Count(512 << 20)}.Line()
	}
	tree.Put(".rrd", reserved(100, "VM 100")+reserved(101, "CT101"))
	_, body := s.Send("GET", "/api2/json/cluster/resources?type=vm", resttest.Root, nil)
	for _, want := range []string{`"maxcpu":3,"maxdisk":0,"maxmem":67108864,"mem":0,"memhost":0,"name":"web"`, `"maxcpu":8,"maxdisk":0,"maxmem":33554432,"mem":0,"memhost":0,"name":"db"`} {
		if !strings.Contains(body, want) {
			t.Errorf("got %s, want %s in it", body, want)
		}
	}
}

func TestAStorageIsAvailableOnlyWithAFreshMeasurement(t *testing.T) {
	tree, s := serve(t)
	at := time.Unix(1700000000, 0)
	for _, c := range []struct {
		sample sample.Storage
		want   string
	}{
		{sample.Storage{Time: at, Total: sample.Count(0), Used: sample.Count(3)}, "available"}, // a bucket has no size
		{sample.Storage{Time: at}, "unknown"},
		{sample.Storage{Time: at.Add(-time.Minute), Total: sample.Count(9), Used: sample.Count(3)}, "unknown"},
	} {
		c.sample.Node, c.sample.ID = "n1", "local"
		tree.Put(".rrd", sample.Node{Name: "n1", Time: at}.Line()+c.sample.Line())
		if _, body := s.Send("GET", "/api2/json/cluster/resources?type=storage", resttest.Root, nil); !strings.Contains(body, `"status":"`+c.want+`"`) {
			t.Errorf("after %q: got %s, want the status %s", c.sample.Line(), body, c.want)
		}
	}
}

func TestAPluginTypeIsOneOfProxmoxVE(t *testing.T) {
	for _, c := range []struct{ kind, settings, want string }{
		{"datastore", "path /x", "pbs"},
		{"s3", "bucket backups\n\tendpoint https://s3.example\n\taccess-key a", "pbs"},
		{"glusterfs", "server a.example\n\tvolume v", "dir"},
	} {
		tree, s := serve(t)
		tree.Put("storage.cfg", c.kind+": own\n\t"+c.settings+"\n")
		_, body := s.Send("GET", "/api2/json/cluster/resources?type=storage", resttest.Root, nil)
		for _, want := range []string{`"id":"storage/n1/own","node":"n1","plugintype":"` + c.want + `"`, `"storage":"own","subtype":"` + c.kind + `"`} {
			if !strings.Contains(body, want) {
				t.Errorf("got %s, want %s in it", body, want)
			}
		}
	}
}

func TestResourcesAreThoseTheCallerSees(t *testing.T) {
	vm := `{"cpu":0.5,"disk":0,"diskread":0,"diskwrite":0,"hastate":"started","id":"qemu/100","lock":"backup","maxcpu":1,"maxdisk":0,"maxmem":0,` +
		`"mem":0,"memhost":0,"name":"web","netin":0,"netout":0,"node":"n1","status":"running","tags":"b;a","template":0,"type":"qemu","uptime":5,"vmid":100}`
	measured(t).Want([][3]string{
		{"GET /cluster/resources?type=vm", "[" + vm + `,{"id":"lxc/101","node":"n2","status":"unknown","tags":"c","template":0,"type":"lxc","vmid":101}]}`, "[" + vm + "]}"},
		{"GET /cluster/resources?type=node", `[{"cpu":0,"disk":0,"id":"node/n1","level":"","maxcpu":2,"maxdisk":0,"maxmem":64,"mem":0,"node":"n1","status":"online","type":"node","uptime":0},` +
			`{"id":"node/n2","node":"n2","status":"offline","type":"node"}]}`, `[{"id":"node/n1","level":"","node":"n1","status":"online","type":"node"},`},
		{"GET /cluster/resources?type=storage", `[{"content":"backup,images,import,iso,rootdir,snippets,vztmpl","id":"storage/n1/local","node":"n1","plugintype":"dir","shared":0,` +
			`"status":"unknown","storage":"local","type":"storage"},{`, "[]}"},
		{"GET /cluster/resources", "[", "[" + vm + `,{"id":"node/n1"`},
		{"GET /cluster/nextid", `"102"}`, `"102"}`},
		{"GET /cluster/nextid?vmid=100", `null,"message":"Parameter verification failed.\n","errors":{"vmid":"VM 100 already exists"}`, ""},
		{"GET /cluster/nextid?vmid=500", `"500"}`, ""},
		{"GET /cluster/log", `[{"id":"7:n1","msg":"hello"`, "[]}"},
		{"GET /cluster", `[{"name":"config"},{"name":"jobs"},`, ""},
	})
}

func TestTheNextIDSkipsTheTrash(t *testing.T) {
	tree, s := serve(t)
	tree.Put(".trash/100/20270101-000000.info", "reason: destroyed\n")
	s.Want([][3]string{{"GET /cluster/nextid", `"101"}`, ""}, {"GET /cluster/nextid?vmid=100", `"100"}`, ""}})
}

func TestOptionsOfTheCluster(t *testing.T) {
	measured(t).Want([][3]string{
		{"GET /cluster/options", `{"allowed-tags":["a","b","c"],"description":""}}`, `{"allowed-tags":["a","b"]}}`},
		{"PUT /cluster/options keyboard=de&max_workers=3&migration=type%3Dinsecure&console=vv&next-id=lower%3D500&registered-tags=a&description=one%0Atwo", `null}`, `null,"message":"Permission check failed (/, Sys.Modify)"`},
		{"GET /cluster/options", `{"allowed-tags":["a","b","c"],"console":"vv","description":"one\ntwo\n","keyboard":"de","max_workers":3,"migration":{"type":"insecure"},` +
			`"next-id":{"lower":500},"registered-tags":["a"]}}`, `{"allowed-tags":["b"],"console":"vv"}}`},
		{"GET /cluster/nextid", `"500"}`, ""},
		{"PUT /cluster/options delete=keyboard,next-id,migration,description", `null}`, ""},
		{"PUT /cluster/options next-id=lower%3D500,upper%3D400", `null,"message":"Parameter verification failed.\n","errors":{"next-id":"lower (500) <= upper (400)`, ""},
		{"GET /cluster/options", `{"allowed-tags":["a","b","c"],"console":"vv","description":"","max_workers":3,"registered-tags":["a"]}}`, ""},
	})
}

func TestWhoIsThere(t *testing.T) {
	tree, s := serve(t)
	ask := func(path, want string) {
		t.Helper()
		if status, body := s.Ask("GET", "/api2/json"+path, resttest.Root, nil); status != 200 || !strings.HasPrefix(body, want) {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	ask("/cluster/status", `{"data":[{"type":"node","id":"node/n1","name":"n1","nodeid":0,"ip":"`+ownAddress()+`","online":1,"local":1,"level":""}]}`)
	tree.Put(".members", `{"nodename":"n1","cluster":{"quorate":1},"nodelist":{"n1":{"online":1,"ip":"10.0.0.1"},"n2":{"online":0}}}`)
	tree.Put("corosync.conf", "totem {\n  cluster_name: lab\n  config_version: 3\n  version: 2\n}\nnodelist {\n"+
		"  node {\n    name: n1\n    nodeid: 1\n    quorum_votes: 1\n    ring0_addr: 10.0.0.1\n  }\n"+
		"  node {\n    name: n2\n    nodeid: 2\n    quorum_votes: 1\n    ring0_addr: 10.0.0.2\n  }\n}\n")
	ask("/cluster/status", `{"data":[{"type":"cluster","id":"cluster","name":"lab","nodes":2,"version":3,"quorate":1},`+
		`{"type":"node","id":"node/n1","name":"n1","nodeid":1,"ip":"10.0.0.1","online":1,"local":1,"level":""},`+
		`{"type":"node","id":"node/n2","name":"n2","nodeid":2,"online":0,"local":0,"level":""}]}`)
	ask("/cluster/config/nodes", `{"data":[{"name":"n1","node":"n1","nodeid":1,"quorum_votes":1,"ring0_addr":"10.0.0.1"},{"name":"n2"`)
	ask("/cluster/config/totem", `{"data":{"cluster_name":"lab","config_version":"3","version":"2"}}`)
	ask("/cluster/config/apiversion", `{"data":1}`)
	ask("/cluster/config/qdevice", `{"data":{}}`)
	tree.Put("corosync.conf", tree.Read("corosync.conf")+"quorum {\n device {\n model: net\n nodeid: 9\n net {\n host: 192.0.2.9\n }\n }\n}\n")
	const device = `{"data":{"Model":"net","Name":"qdevice","QNetd host":"192.0.2.9","State":`
	ask("/cluster/config/qdevice", device+`"Connect failed"}}`)
	tree.Put(".members", strings.Replace(tree.Read(".members"), "{", `{"witness":{"connected":1},`, 1))
	ask("/cluster/config/qdevice", device+`"Connected"}}`)
	ask("/cluster/config/join", `{"data":{"config_digest":"`) // although n2 has not joined yet
	tree.Put("nodes/n2/pve-ssl.pem", tree.Read("nodes/n1/pve-ssl.pem"))
	ask("/cluster/config/join", `{"data":{"config_digest":"`)
	tree.Put("corosync.conf", "totem {\n  cluster_name: lab\n  config_version: 4\n  interface {\n    linknumber: 0\n  }\n  interface {\n    linknumber: 1\n  }\n}\n"+
		"nodelist {\n  node {\n    name: n1\n    nodeid: 1\n    ring0_addr: 10.0.0.1\n    ring1_addr: 10.1.0.1\n  }\n}\n")
	ask("/cluster/config/nodes", `{"data":[{"name":"n1","node":"n1","nodeid":1,"quorum_votes":1,"ring0_addr":"10.0.0.1","ring1_addr":"10.1.0.1"}]}`)
	ask("/cluster/config/totem", `{"data":{"cluster_name":"lab","config_version":"4","interface":{"0":{"linknumber":"0"},"1":{"linknumber":"1"}}}}`)
}

// TestResourcesAreNeverStale changes a guest while others keep asking: the next answer has it.
func TestResourcesAreNeverStale(t *testing.T) {
	tree, s := serve(t)
	tree.Put(".vmlist", `{"ids":{"100":{"node":"n1","type":"qemu"}}}`)
	ask := func() string { return fmt.Sprint(s.Ask("GET", "/api2/json/cluster/resources", resttest.Root, nil)) }
	var others sync.WaitGroup
	defer others.Wait()
	for range 4 {
		others.Go(func() {
			for range 100 {
				ask()
			}
		})
	}
	for i := range 100 {
		tree.Put(".vmlabels", fmt.Sprintf("100 tags t%d\n", i))
		if got := ask(); !strings.Contains(got, fmt.Sprintf(`"tags":"t%d"`, i)) {
			t.Fatalf("change %d: %s", i, got)
		}
	}
}
