package accounts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// changed returns user.cfg after a change, and the change's error.
func changed(t *testing.T, content string, change func(Accounts) error) (string, error) {
	t.Helper()
	a := Accounts{Tree: pvefs.At(t.TempDir())}
	path := a.Tree.Path(user.File)
	if err := os.WriteFile(path, []byte(content), 0o640); err != nil {
		t.Fatal(err)
	}
	failure := change(a)
	after, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(after), failure
}

func wantChange(t *testing.T, content, want string, change func(Accounts) error) {
	t.Helper()
	if got, err := changed(t, content, change); err != nil || got != want {
		t.Errorf("%v: the file is\n%s\nwant\n%s", err, got, want)
	}
}

func listing(names ...string) (l access.Listing) {
	staff := access.Entry{DN: "cn=staff,dc=x"}
	for _, name := range names {
		l.Users = append(l.Users, access.Entry{DN: "uid=" + name, Attributes: map[string][]string{"uid": {name}}})
		staff.Members = append(staff.Members, "uid="+name)
	}
	l.Groups = []access.Entry{staff}
	return l
}

func syncing(t *testing.T, s Sync, l access.Listing) func(Accounts) error {
	return func(a Accounts) error { return a.Sync(t.Context(), s, l, Log{t.Logf, t.Logf}) }
}

func TestDeletingAGroupOrRoleRemovesAllEntriesButNoAccess(t *testing.T) {
	const (
		head    = "user:ce@corp:1:0:\ngroup:staff-corp:ce@corp:\n"
		group   = "group:temps-corp:ce@corp:\n"
		role    = "role:Look:VM.Audit:\n"
		staying = "acl:1:/:@staff-corp:PVEAuditor:\nacl:1:/vms/100:@temps-corp:NoAccess:\n"
		all     = head + group + role + staying + "acl:1:/vms:@temps-corp:Look:\nacl:0:/:@temps-corp:Look:\n"
	)
	wantChange(t, all, head+role+staying, func(a Accounts) error { return a.DeleteGroup(t.Context(), "temps-corp") })
	wantChange(t, all, head+group+staying, func(a Accounts) error { return a.DeleteRole(t.Context(), "Look") })
	wantChange(t, all, head+role+staying, syncing(t, syncOf(t, Settings{"remove-vanished": "acl;entry"}), listing("ce")))
	wantChange(t, all, strings.Replace(all, group, "", 1), syncing(t, syncOf(t, Settings{"remove-vanished": "entry"}), listing("ce")))
	wantChange(t, all, head+group+role+staying, syncing(t, syncOf(t, Settings{"remove-vanished": "acl"}), listing("ce")))

	const empty, denied = "group:ext::\n", "acl:1:/vms/100:@ext:NoAccess:\n" // which may bind the members of an earlier group
	wantChange(t, head+empty+denied, head+denied, func(a Accounts) error { return a.DeleteGroup(t.Context(), "ext") })
}

func TestAVanishedUserLosesAllButNoAccess(t *testing.T) {
	const users = "user:ce@corp:1:0:\nuser:di@corp:1:0:\ntoken:di@corp!ci:0:1:\ngroup:ext:di@corp::\n"
	const denied = "acl:1:/vms/100:di@corp:NoAccess:\nacl:1:/vms/101:@ext:NoAccess:\n"
	wantChange(t, users+"group:local:ce@corp,di@corp::\n"+denied+"acl:1:/:di@corp,di@corp!ci:PVEAuditor:\n", users+"group:local:ce@corp::\n"+denied,
		syncing(t, syncOf(t, Settings{"scope": "users", "remove-vanished": "acl"}), listing("ce")))
}

func TestARefusedChangeOfARealmKeepsItsPassword(t *testing.T) {
	a := Accounts{Tree: pvefs.At(t.TempDir())}
	if err := os.MkdirAll(a.Tree.Path("priv/lock"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := a.AddRealm(t.Context(), "corp", Settings{"type": "ldap", "server1": "ldap", "base_dn": "dc=x", "user_attr": "uid", "password": "right"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		Settings
		isRefused bool
		want      string
	}{
		{Settings{"password": "wrong", "delete": "base_dn"}, true, "right\n"},
		{Settings{"delete": "password,server1"}, true, "right\n"},
		{Settings{"comment": "ours"}, false, "right\n"},
		{Settings{"password": "next"}, false, "next\n"},
		{Settings{"delete": "password"}, false, ""},
	} {
		err := a.ModifyRealm(t.Context(), "corp", c.Settings)
		got, _ := os.ReadFile(a.Tree.Path("priv/realm/corp.pw"))
		if (err != nil) != c.isRefused || string(got) != c.want {
			t.Errorf("%v: error %v and the password %q, want %q", c.Settings, err, got, c.want)
		}
	}
}

func TestASyncWithoutUsersRemovesNothing(t *testing.T) {
	const content = "user:ce@corp:1:0:\ngroup:staff-corp:ce@corp:\ngroup:temps-corp::\n"
	for _, s := range []Settings{{"scope": "groups", "remove-vanished": "acl;entry"}, {"scope": "both"}, {"scope": "users", "remove-vanished": "entry"}} {
		for _, l := range []access.Listing{listing(), listing("no name")} {
			if got, err := changed(t, content, syncing(t, syncOf(t, s), l)); err == nil || got != content {
				t.Errorf("%v: error %v, and the file is\n%s", s, err, got)
			}
		}
	}
}

func TestASyncThatWouldRemoveAllGroupsStops(t *testing.T) {
	const content = "user:ce@corp:1:0:\ngroup:admins-corp:ce@corp:\ngroup:local::\nacl:1:/:@admins-corp:Administrator:\n"
	for _, removed := range []string{"entry", "acl"} {
		for _, l := range []access.Listing{{Users: listing("ce").Users}, listing("ce")} {
			if got, err := changed(t, content, syncing(t, syncOf(t, Settings{"remove-vanished": removed}), l)); err == nil || got != content {
				t.Errorf("%s with %d other groups: error %v, and the file is\n%s", removed, len(l.Groups), err, got)
			}
			wantChange(t, content, content, syncing(t, syncOf(t, Settings{"scope": "users", "remove-vanished": removed}), l))
		}
	}
}

func TestASyncMakesNoUserIntoAnother(t *testing.T) {
	const content = "user:al@corp:0:0:\ngroup:staff-corp:al@corp:\n"
	s := syncOf(t, Settings{"remove-vanished": "entry"})
	s.Realm.Values["case-sensitive"] = "0"
	wantChange(t, content, content, syncing(t, s, listing("Al", "doe,di")))
}

func TestClaimsOfAProvider(t *testing.T) {
	realm := access.RealmConfig{ID: "sso", Values: map[string]string{"autocreate": "1", "groups-claim": "groups", "groups-autocreate": "1"}}
	arrive := func(id string) func(Accounts) error {
		return func(a Accounts) error { return a.Arrive(t.Context(), realm, id, map[string]any{"groups": "dev"}) }
	}
	wantChange(t, "", "user:bea@sso:1:0::::::\ngroup:dev-sso:bea@sso::\n", arrive("bea@sso"))
	wantChange(t, "", "user:bea@sso:1:0::::::\n", func(a Accounts) error {
		return a.Arrive(t.Context(), realm, "bea@sso", map[string]any{"groups": ""})
	})
	if got, err := changed(t, "", arrive("hal@pve,z@sso")); err == nil || strings.Contains(got, "hal") {
		t.Errorf("a name with a comma: error %v, and the file is\n%s", err, got)
	}
}

func TestOnlyAGroupsClaimEndsAMembership(t *testing.T) {
	const member, former = "user:bea@sso:1:0::::::\ngroup:dev-sso:bea@sso::\n", "user:bea@sso:1:0::::::\ngroup:dev-sso:::\n"
	for _, c := range []struct {
		overwrite string
		claims    map[string]any
		want      string
	}{
		{"1", map[string]any{"groups": []any{}}, former},
		{"0", map[string]any{"groups": []any{}}, member},
		{"1", map[string]any{}, member},
		{"1", map[string]any{"_claim_names": map[string]any{"groups": "src1"}}, member}, // Entra ID above 200 groups
	} {
		realm := access.RealmConfig{ID: "sso", Values: map[string]string{"groups-claim": "groups", "groups-overwrite": c.overwrite}}
		wantChange(t, member, c.want, func(a Accounts) error { return a.Arrive(t.Context(), realm, "bea@sso", c.claims) })
	}
}

func TestAnEntryAboveItsRoleIsRevoked(t *testing.T) {
	const ann, role = "user:ann@pve:1:0:\n", "role:Look:VM.Audit:\n"
	wantChange(t, ann+"acl:1:/vms:ann@pve:Look:\n"+role, ann+role, func(a Accounts) error {
		return a.Revoke(t.Context(), "/vms", Settings{"users": "ann@pve", "roles": "Look"})
	})
}

func TestDeletingABindPasswordRemovesItFromTheOlderPlace(t *testing.T) {
	a := Accounts{Tree: pvefs.At(t.TempDir())}
	older := a.Tree.Path("priv/ldap/corp.pw")
	if err := os.MkdirAll(filepath.Dir(older), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(older, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := a.keepRealmPassword("corp", ""); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(older); !os.IsNotExist(err) {
		t.Errorf("the password is still there: %v", err)
	}
}
