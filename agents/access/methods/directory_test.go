package methods

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	goldap "github.com/go-ldap/ldap/v3"

	"etcpve/agents/access"
	"etcpve/agents/access/accounts"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/unsafedefault"
	"etcpve/cfs/format/view"
	"etcpve/fixtures/await"
	"etcpve/fixtures/directory"
	"etcpve/fixtures/system"
)

// A company is a node with the realm corp, whose server is a real slapd, and the user bea@corp.
type company struct {
	desk
	options Options
	server  directory.Server
}

const beaDN = "uid=bea," + directory.Base

func newCompany(t *testing.T) company {
	server := directory.Serve(t, people+"\ndn: ou=empty,"+directory.Base+"\nobjectClass: organizationalUnit\nou: empty\n")
	tree, s, o := bringing(t)
	tree.Put(inherited.RecordedFile, string(inherited.UnverifiedRealm)+"\n")
	tree.Put("priv/realm/corp.pw", directory.Password+"\n")
	tree.Put("user.cfg", tree.Read("user.cfg")+"user:bea@corp:1:0:\n")
	return company{desk{tree, s, nil}, o, server}
}

// define writes the realm with some more lines.
func (c company) define(port, base string, lines ...string) {
	c.Put("domains.cfg", fmt.Sprintf("ldap: corp\n\tserver1 %s\n\tport %s\n\tuser_attr uid\n\tbind_dn %s\n\tbase_dn %s\n\t%s\n",
		c.server.Address, port, directory.Admin, base, strings.Join(lines, "\n\t")))
}

func (c company) login() *said {
	return c.do("POST", "/access/ticket", nil, "username=bea@corp", "password=hers")
}

func (c company) administer(change func(*goldap.Conn) error) {
	c.Helper()
	conn, err := goldap.DialURL("ldap://" + c.server.Address + ":" + directory.Port)
	c.Must(err)
	defer conn.Close()
	c.Must(conn.Bind(directory.Admin, directory.Password))
	c.Must(change(conn))
}

// eavesdrop returns a port that leads to the server's plain one, and what the first client sends through it.
func (c company) eavesdrop() (port string, heard <-chan string) {
	l, err := net.Listen("tcp", c.server.Address+":0")
	c.Must(err)
	c.Cleanup(func() { l.Close() })
	first := make(chan string, 1)
	relay := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", c.server.Address+":"+directory.Port)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		var sent strings.Builder
		_, _ = io.Copy(io.MultiWriter(server, &sent), client)
		select {
		case first <- sent.String():
		default:
		}
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			relay(client)
		}
	}()
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return port, first
}

func TestOnlyAnInheritedRealmSendsPasswordsToAnyServer(t *testing.T) {
	system.Test(t)
	c := newCompany(t)
	trusted := "capath " + c.server.Authority
	for _, one := range []struct {
		line                                       string
		isInherited, logsIn, isClearText, isListed bool
	}{
		{line: "comment untrusted"},
		{line: trusted, logsIn: true},
		{line: "verify 0", logsIn: true},
		{line: "mode ldap", logsIn: true, isClearText: true},
		{line: "comment untrusted", isInherited: true, logsIn: true, isClearText: true, isListed: true},
		{line: "mode ldap+starttls", isInherited: true, logsIn: true, isListed: true},
		{line: "mode ldap+starttls\n\tverify 1", isInherited: true},
	} {
		port, heard := c.eavesdrop()
		c.define(port, directory.Base, one.line)
		c.Put(inherited.File, "")
		if one.isInherited {
			c.Put(inherited.File, inherited.With("", inherited.Entry{Kind: inherited.UnverifiedRealm, Object: "corp"}))
		}
		list, err := view.Of(c.Mount).Inherited()
		c.Must(err)
		found, err := unsafedefault.InForce(view.Of(c.Mount), list)
		c.Must(err)
		got := one
		got.logsIn, got.isListed = c.login().Status == 200, len(found) == 1
		if got.isClearText = strings.Contains(<-heard, directory.Password); got != one {
			t.Errorf("got %+v, want %+v", got, one)
		}
	}
}

func TestAddingARealmNamesTheWaysOut(t *testing.T) {
	system.Test(t)
	c := newCompany(t)
	add := func(more string) (int, string) {
		return c.Ask("POST", fmt.Sprintf("/api2/json/access/domains?realm=corp&type=ldap&user_attr=uid&base_dn=%s&server1=%s&%s", directory.Base, c.server.Address, more), resttest.Root, nil)
	}
	for _, more := range []string{"port=" + directory.Port, "mode=ldaps&port=" + directory.PortTLS, "port=" + directory.PortTLS} {
		status, body := add(more)
		for _, want := range []string{"was not added", "--capath FILE", "--verify 0", "--mode ldap "} {
			if status == 200 || !strings.Contains(body, want) {
				t.Errorf("%s: got %d %s, want a refusal with %q", more, status, body, want)
			}
		}
	}
	if status, body := add("port=" + directory.Port + "&capath=" + c.server.Authority); status != 200 {
		t.Fatalf("with its CA: got %d %s", status, body)
	}
	if text := c.Read("domains.cfg"); strings.Contains(text, "\tmode") || strings.Contains(text, "\tverify") {
		t.Errorf("the realm has keys that nobody has set:\n%s", text)
	}
}

func TestAUserWhoLeavesTheDirectoryIsBlocked(t *testing.T) {
	system.Test(t)
	c := newCompany(t)
	trusted := "capath " + c.server.Authority
	c.define(directory.Port, directory.Base, trusted)
	session := c.login()
	secret, err := accounts.Accounts{Tree: c.Mount}.AddToken(t.Context(), access.Caller{User: "bea@corp", Token: "ci"}, nil)
	c.Must(err)
	standing := func() string {
		token, _ := c.Ask("GET", "/api2/json/access/permissions", "Authorization: PVEAPIToken=bea@corp!ci="+secret, nil)
		return fmt.Sprint(token, c.do("GET", "/access/permissions", session).Status)
	}
	const active, blocked = "200 200", "401 401"
	wantAfterCheck := func(when, want string) {
		t.Helper()
		realm, config, err := c.options.Realms.Named(c.Mount, "corp")
		c.Must(err)
		changes, err := access.CheckUsers(t.Context(), c.Mount, realm.(access.Directory), config)
		if got := standing(); got != want {
			t.Errorf("%s: her token and session get %s, want %s; the check says %q, %v", when, got, want, changes, err)
		}
	}
	rename := func(from, to string) {
		c.administer(func(conn *goldap.Conn) error {
			return conn.ModifyDN(goldap.NewModifyDNRequest("uid="+from+","+directory.Base, "uid="+to, true, ""))
		})
	}
	lock := func(times ...string) {
		q := goldap.NewModifyRequest(beaDN, nil)
		q.Replace("pwdAccountLockedTime", times)
		c.administer(func(conn *goldap.Conn) error { return conn.Modify(q) })
	}

	rename("bea", "gone")
	wantAfterCheck("missing, and known only by her login", blocked)
	rename("gone", "bea")
	wantAfterCheck("back", active)
	lock("000001010000Z")
	wantAfterCheck("locked by an administrator", blocked)
	lock("20270101000000Z")
	wantAfterCheck("locked by wrong passwords", active)
	lock()
	c.server.Kill()
	wantAfterCheck("while the server is down", active)
	c.server.Start()
	c.define(directory.Port, "ou=empty,"+directory.Base, trusted)
	wantAfterCheck("with a wrong base_dn", active)
	wantAfterCheck("with it a day later", active)
	c.define(directory.Port, directory.Base, trusted, "filter (uid=nobody)")
	wantAfterCheck("with a filter that leaves her out", active)

	rename("bea", "gone")
	c.define(directory.Port, directory.Base, trusted)
	c.Must(newDomain(c.options).runSync(t.Context(), map[string]string{"realm": "corp", "scope": "users"}, accounts.Log{Printf: t.Logf, Warnf: t.Errorf}))
	if got := standing(); got != blocked {
		t.Errorf("after a plain sync: got %s, want %s", got, blocked)
	}
	rename("gone", "bea")
	if status, got := c.login().Status, standing(); status != 200 || got != active {
		t.Errorf("her login before the next check: got %d and %s, want 200 and %s", status, got, active)
	}

	c.administer(func(conn *goldap.Conn) error { return conn.Del(goldap.NewDelRequest(beaDN, nil)) })
	untilEnd(t, access.NewAgent(access.Options{Tree: c.Mount, Node: "n1", Realms: c.options.Realms, Log: c.options.Log}).Run)
	await.Contains(t, "the agent's check", standing, blocked)
}
