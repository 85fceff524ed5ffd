package ldap

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcpve/agents/access"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/directory"
	"etcpve/fixtures/loopback"
	"etcpve/fixtures/system"
)

var _ access.Directory = Realm{}

// entries are n people with their names as passwords, in one group, of whom the first
// has a name that means something in a filter.
func entries(n int) string {
	var b, group strings.Builder
	for i := range n {
		name := fmt.Sprintf("u%d", i)
		if i == 0 {
			name = "a*(b)"
		}
		fmt.Fprintf(&b, "dn: uid=%s,%s\nobjectClass: inetOrgPerson\nuid: %s\ncn: %s\nsn: Family\nmail: %d@example.org\nuserPassword: %s\n\n", name, directory.Base, name, name, i, name)
		fmt.Fprintf(&group, "member: uid=%s,%s\n", name, directory.Base)
	}
	return b.String() + "dn: cn=staff," + directory.Base + "\nobjectClass: groupOfNames\ncn: staff\n" + group.String()
}

// realm is one of a server, with some settings besides.
func realm(t *testing.T, s directory.Server, settings ...string) Realm {
	t.Helper()
	values := map[string]string{"server1": s.Address, "base_dn": directory.Base, "user_attr": "uid", "bind_dn": directory.Admin, "sync_attributes": "email=mail", "capath": s.Authority}
	for _, pair := range settings {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	if values["port"] == "" {
		values["port"] = directory.Port
		if values["mode"] == "ldaps" {
			values["port"] = directory.PortTLS
		}
	}
	r := Realm{Tree: pvefs.At(t.TempDir())}
	if err := os.MkdirAll(r.Tree.Path("priv/realm"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(r.Tree.Path("priv/realm/corp.pw"), []byte(directory.Password+"\r\nmore\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return r.With(access.RealmConfig{ID: "corp", Type: "ldap", Values: values}).(Realm)
}

func TestPasswordsAreTheDirectorys(t *testing.T) {
	system.Test(t)
	s := directory.Serve(t, entries(3))
	verified := []string{"verify=1", "capath=" + s.Authority}
	for _, mode := range []string{"ldap", "ldaps", "ldap+starttls"} {
		r := realm(t, s, append(verified, "mode="+mode)...)
		for who, want := range map[string]string{
			"a*(b) a*(b)": "", "u1 u1": "", "u1 u2": "invalid credentials", "u1 ": "invalid credentials",
			"* u1": "the directory has no user with uid '*'", "u9 u9": "the directory has no user with uid 'u9'",
		} {
			name, password, _ := strings.Cut(who, " ")
			if err := r.Authenticate(t.Context(), name, password); fmt.Sprint(err) != want && (err != nil || want != "") {
				t.Errorf("%s, %s: %v; want %q", mode, who, err, want)
			}
		}
	}
}

// TestWhatIsWrongIsNamed has one setting wrong at a time.
func TestWhatIsWrongIsNamed(t *testing.T) {
	system.Test(t)
	s := directory.Serve(t, entries(1))
	silent := loopback.Address(10).String()
	other := filepath.Join(t.TempDir(), "none")
	for settings, want := range map[string]string{
		"mode=ldaps|verify=1|capath=" + s.Authority: "",
		"mode=ldaps": "",
		"mode=ldaps|server1=" + silent + "|server2=" + s.Address: "",
		"server1=" + silent:                   "connection refused",
		"mode=ldaps|verify=0|capath=":         "",
		"mode=ldaps|capath=":                  "a CA that this node does not trust",
		"capath=":                             "a CA that this node does not trust",
		"mode=ldaps|verify=1|capath=":         "a CA that this node does not trust",
		"mode=ldap+starttls|verify=1|capath=": "a CA that this node does not trust",
		"mode=ldaps|port=" + directory.Port:   "server '" + s.Address + "'",
		"mode=ldaps|verify=1|capath=" + other: "capath: ",
		"bind_dn=cn=none," + directory.Base:   "rejected the bind_dn 'cn=none," + directory.Base + "' or its password",
		"password=wrong":                      "or its password",
		"base_dn=dc=none," + directory.Base:   "base_dn 'dc=none," + directory.Base + "': server '" + s.Address + "': the LDAP entry does not exist",
	} {
		err := realm(t, s, strings.Split(settings, "|")...).Check(t.Context())
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v; want %q", settings, err, want)
		}
	}
}

// TestAServerThatIsAwayTakesNobodyAlong however far it gets before it falls silent.
func TestAServerThatIsAwayTakesNobodyAlong(t *testing.T) {
	const startTLS = "0\x0c\x02\x01\x01x\x07\n\x01\x00\x04\x00\x04\x00" // the server agrees to it
	for _, c := range [][2]string{{"ldap", ""}, {"ldaps", ""}, {"ldap+starttls", ""}, {"ldap+starttls", startTLS}} {
		mode, says := c[0], c[1]
		dialSilent := func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				if _, err := server.Read(make([]byte, 1<<16)); err == nil && says != "" {
					_, _ = server.Write([]byte(says))
				}
				_, _ = io.Copy(io.Discard, server) // until the client gives up
			}()
			return client, nil
		}
		for _, kind := range []string{"ldap", "ad"} {
			synctest.Test(t, func(t *testing.T) {
				c := access.RealmConfig{ID: "corp", Type: kind, Values: map[string]string{"server1": "silent", "mode": mode, "domain": "corp.example", "base_dn": "dc=corp"}}
				begun := time.Now()
				err := Realm{dialer: dialSilent}.With(c).Authenticate(t.Context(), "ann", "hers")
				if took := time.Since(begun); err == nil || !strings.Contains(err.Error(), "respond") || took != patience {
					t.Errorf("%s, %s: got %v after %v, want no response within %v", kind, mode, err, took, patience)
				}
			})
		}
	}
}

// TestListsAreWhole asks for more than the server gives in one answer.
func TestListsAreWhole(t *testing.T) {
	system.Test(t)
	const many = 2000
	s := directory.Serve(t, entries(many))
	l, err := realm(t, s).List(t.Context())
	if err != nil || len(l.Users) != many || len(l.Groups) != 1 || len(l.Groups[0].Members) != many {
		t.Fatalf("%d users, %d groups, %v", len(l.Users), len(l.Groups), err)
	}
	if u := l.Users[1]; u.First("UID") != "u1" || len(u.UUID) != 36 || !slices.Equal(slices.Sorted(maps.Keys(u.Attributes)), []string{"entryuuid", "mail", "uid"}) {
		t.Errorf("%+v", u)
	}
	if l, err = realm(t, s, "filter=uid=u1*", "group_filter=(cn=none)").List(t.Context()); err != nil || len(l.Users) != 1111 || len(l.Groups) != 0 {
		t.Errorf("with filters: %d users, %d groups, %v", len(l.Users), len(l.Groups), err)
	}
}
