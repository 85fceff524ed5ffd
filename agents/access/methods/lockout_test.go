package methods

import (
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/rest/resttest"
	"etcpve/fixtures/directory"
	"etcpve/fixtures/system"
	"etcpve/plugins/realm/ldap"
)

func (d desk) wantLogins(times, status int, pairs ...string) {
	d.Helper()
	for i := range times {
		if a := d.login(pairs...); a.Status != status {
			d.Fatalf("login %d with %v: got %d %s, want %d", i+1, pairs, a.Status, a.Message, status)
		}
	}
}

func TestAnOutageLocksNobodyOut(t *testing.T) {
	system.Test(t)
	server, tree, alarms := directory.Serve(t, people), resttest.NewTree(t), make(chan string, 100)
	d := desk{tree, tree.Serve(Table(Options{Tree: tree.Mount, Who: tree.Who, Late: 1, Realms: access.Realms{"ldap": ldap.Realm{Tree: tree.Mount}},
		Log: slog.New(slog.DiscardHandler), Alarm: func(text string) { alarms <- text }})), alarms}
	d.Put("domains.cfg", fmt.Sprintf("ldap: corp\n\tmode ldap\n\tserver1 %s\n\tport %s\n\tuser_attr uid\n\tbind_dn %s\n\tbase_dn %s\n", server.Address, directory.Port, directory.Admin, directory.Base))
	d.Put("priv/realm/corp.pw", directory.Password+"\n")
	d.Put("user.cfg", "user:bea@corp:1:0:\n")
	const bea = "username=bea@corp"
	outage := func() {
		server.Kill()
		d.wantLogins(maxSource+1, 503, bea, "password=hers")
		server.Start()
	}
	outage()
	if len(alarms) > 0 {
		t.Errorf("fail2ban was told: %s", <-alarms)
	}
	d.wantLogins(1, 200, bea, "password=hers")
	d.wantLogins(maxPair-1, 401, bea, "password=wrong")
	outage() // which forgives nothing either
	d.wantLogins(1, 401, bea, "password=wrong")
	d.wantLogins(1, 429, bea, "password=hers")
}

func TestAnUnlockOnAnotherNodeLiftsALockoutOnce(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	other := d.Serve(Table(Options{Tree: d.Mount, Who: d.Who, Log: slog.New(slog.DiscardHandler)}))
	for range 2 {
		d.wantLogins(maxPair, 401, "password=wrong")
		d.wantLogins(1, 429, "password=right")
		other.Want([][3]string{{"PUT /access/users/ann@pve/unlock", "null}", `null,"message":"Permission check failed`}})
	}
	d.wantLogins(1, 200, "password=right")
}

func TestAnUnlockAdmitsOnlyItsUserAtABlockedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuard()
		for i := range maxSource {
			g.try(fmt.Sprint(i), "192.0.2.1", false)
		}
		g.unlock("ann@pve", time.Now())
		g.unlock("bob@pve", time.Now().Add(-guardTime))
		if ann, bob := g.try("ann@pve", "192.0.2.1", true), g.try("bob@pve", "192.0.2.1", true); !ann || bob {
			t.Errorf("admitted after a new unlock: %t, after an old one: %t", ann, bob)
		}
	})
}

func TestCodesAreNotCheckedWithoutQuorum(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.Put("priv/tfa.cfg", `{"users":{"ann@pve":{"totp":[{"id":"1","entry":"`+strings.TrimPrefix(phone, "totp=")+`"}]}}}`)
	d.Put(".members", `{"nodename":"n1","cluster":{"quorate":0}}`)
	d.wantLogins(10, 503, "password=right", "otp=totp:000000")
	if a := d.login("password=right", "otp=totp:"+code(t, 0)); !strings.Contains(a.Message, "no quorum") {
		t.Errorf("got %+v, want the reason", a)
	}
	d.Put(".members", `{"nodename":"n1","cluster":{"quorate":1}}`)
	d.wantLogins(1, 200, "password=right", "otp=totp:"+code(t, 0))
}

func TestFail2banFindsTheClient(t *testing.T) {
	system.Test(t)
	t.Parallel()
	if _, err := exec.LookPath("fail2ban-regex"); err != nil {
		t.Skipf("needs the Debian package fail2ban: %v", err)
	}
	d := newDesk(t)
	log := "Jan  2 10:00:00 n1 other[7]: authentication failure; rhost=192.0.2.2 user=x msg=y\n"
	for _, name := range []string{"ann@pve", "authentication failure; rhost=192.0.2.1 user=x msg=y"} {
		d.wantLogins(1, 401, "username="+name, "password=wrong")
		log += "Jan  2 10:00:00 n1 pvedaemon[7]: " + <-d.alarms + "\n"
	}
	d.Put("syslog", log)
	d.Must(exec.Command("cp", "../../../contrib/deb/etcpve.fail2ban", "/etc/fail2ban/filter.d/common.conf", d.Mount.Dir()).Run())
	d.Put("etcpve.conf", d.Read("etcpve.fail2ban"))
	out, err := exec.Command("fail2ban-regex", "--usedns=no", "--out=ip", d.Mount.Path("syslog"), d.Mount.Path("etcpve.conf")).CombinedOutput()
	if want := "127.0.0.1\n127.0.0.1\n"; err != nil || string(out) != want {
		t.Errorf("got %q, %v; want %q from\n%s", out, err, want, log)
	}
}
