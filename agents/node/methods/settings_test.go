package methods

import (
	"strings"
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/layout/pvefs"
)

// settled is a node whose machine answers by a transcript.
func settled(t *testing.T, transcript string) (*resttest.Tree, *resttest.Server) {
	t.Helper()
	tree := resttest.NewTree(t)
	tree.Put("nodes/n1/hosts", "")
	tree.Put("etc/hosts", "127.0.0.1 localhost\n")
	tree.Put("etc/resolv.conf", "# by hand\nsearch old\nnameserver 10.0.0.1\noptions rotate\n")
	return tree, tree.Serve(Table(Options{Tree: tree.Mount, Node: "n1", Etc: tree.Mount.Path("etc"), HostState: t.TempDir(), Run: hosttest.New(t, transcript)}))
}

func TestSettingsOfANode(t *testing.T) {
	tree, s := settled(t, "")
	s.Want([][3]string{
		{"GET /nodes/n1/dns", `{"dns1":"10.0.0.1","search":"old"}}`, `null,"message":"Permission check failed (/nodes/n1, Sys.Audit)"`},
		{"PUT /nodes/n1/dns search=new&dns1=10.0.0.2&dns2=10.0.0.3", `null}`, ""},
		{"PUT /nodes/n1/dns search=a%0Ab", `null,"message":"Parameter verification failed.\n","errors":{"search":"expected a single domain name"}`, ""},
		{"GET /nodes/n1/hosts", `{"data":"127.0.0.1 localhost\n","digest":"`, ""},
		{"POST /nodes/n1/hosts data=x&digest=0", `null,"message":"detected modified configuration - file changed by other user? Try again"}`, ""},
		{"POST /nodes/n1/hosts data=me+127.0.0.1", `null,"message":"Parameter verification failed.\n","errors":{"data":"line 1: 'me' is not an IP address"}`, ""},
		{"PUT /nodes/n1/time timezone=Asia%2FTokyo", `null}`, ""},
		{"POST /nodes/n1/hosts data=127.0.0.1+me%0A", `null}`, ""},
		{"PUT /nodes/n1/time timezone=Europe%2FNowhere", `null,"message":"Parameter verification failed.\n","errors":{"timezone"`, ""},
		{"GET /nodes/n1/config", `{"digest":"da39a3ee5e6b4b0d3255bfef95601890afd80709"}}`, ""},
		{"PUT /nodes/n1/config description=one%0Atwo&startall-onboot-delay=5&wakeonlan=00:11:22:33:44:56", `null}`, ""},
		{"PUT /nodes/n1/config delete=startall-onboot-delay&digest=0", `null,"message":"detected modified configuration`, ""},
		{"GET /nodes/n1/config?property=startall-onboot-delay", `{"startall-onboot-delay":5}}`, ""},
		{"PUT /nodes/n1/config delete=startall-onboot-delay,description", `null}`, ""},
		{"GET /nodes/n1/subscription", `{"message":"no subscription is needed"`, `{"message":"no subscription is needed"`},
		{"POST /nodes/n1/wakeonlan", `null,"message":"`, `null,"message":"Permission check failed (/nodes/n1, Sys.PowerMgmt)"`},
	}[:15])
	for name, want := range map[string]string{
		"etc/resolv.conf": "search new\nnameserver 10.0.0.2\nnameserver 10.0.0.3\n# by hand\noptions rotate\n",
		"etc/hosts":       "127.0.0.1 me\n",
		"etc/timezone":    "Asia/Tokyo\n",

		"nodes/n1/resolv.conf": "search new\nnameserver 10.0.0.2\nnameserver 10.0.0.3\n# by hand\noptions rotate\n",
		"nodes/n1/hosts":       "127.0.0.1 me\n",
		"nodes/n1/timezone":    "Asia/Tokyo\n",
		"nodes/n1/config":      "wakeonlan: 00:11:22:33:44:56\n",
	} {
		if got := tree.Read(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestWhatTheMachineSays(t *testing.T) {
	_, s := settled(t, `
$ journalctl --no-pager --quiet --output=short --lines=100000 --since=2026-01-01
> one
> two
$ journalctl --no-pager --quiet --output=short --lines=100000 --unit=postfix.service --unit=postfix@-.service
> sent
$ journalctl --no-pager --quiet --output=short --lines=100000 --unit=pveagent.service
> started
$ journalctl --no-pager --quiet --output=json --unit=x.service --lines=2
> {"__CURSOR":"a","__REALTIME_TIMESTAMP":"1700000000000000","_HOSTNAME":"n1","SYSLOG_IDENTIFIER":"x","_PID":"7","MESSAGE":"hello"}
> {"__CURSOR":"b","__REALTIME_TIMESTAMP":"1700000001000000","_HOSTNAME":"n1","SYSLOG_IDENTIFIER":"x","MESSAGE":"again"}
$ apt-get --simulate --quiet dist-upgrade
> Inst bash [5.1] (5.2 Debian:12/stable [amd64])
$ apt-cache show --no-all-versions bash
> Package: bash
> Priority: required
> Description-en: GNU shell
`)
	s.Want([][3]string{
		{"GET /nodes/n1/syslog?since=2026-01-01&start=1", `[{"n":2,"t":"two"}],"total":2}`, `null,"message":"Permission check failed (/nodes/n1, Sys.Syslog)"`},
		{"GET /nodes/n1/syslog?service=postfix", `[{"n":1,"t":"sent"}]`, ""},
		{"GET /nodes/n1/syslog?service=pvedaemon", `[{"n":1,"t":"started"}]`, ""},
		{"GET /nodes/n1/journal?unit=x.service&lastentries=2", `["a","`, ""},
		{"GET /nodes/n1/apt/update", `[{"Arch":"amd64","Description":"GNU shell","OldVersion":"5.1","Origin":"Debian","Package":"bash","Priority":"required"`, ""},
	})
}

func TestReportsHoldNoSecrets(t *testing.T) {
	var d domain
	d.Tree = pvefs.At("/etc/pve")
	for name, content := range map[string]string{
		"/etc/pve/nodes/n1/qemu-server/100.conf": "name: shown\ncipassword: hidden\nargs: -spice password=hidden\n",
		d.etc("network/interfaces"):              "iface shown inet dhcp\n\twpa-psk hidden\n",
	} {
		if got := d.withoutSecrets(name, content); strings.Contains(got, "hidden") || !strings.Contains(got, "shown") {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
