package accounts

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"etcpve/agents/access"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// listingOf has the users ann and bob, and a group staff for each "UUID member".
func listingOf(groups ...string) (l access.Listing) {
	for _, name := range []string{"ann", "bob"} {
		l.Users = append(l.Users, access.Entry{DN: name, UUID: name, Attributes: map[string][]string{"uid": {name}}})
	}
	for _, group := range groups {
		uuid, member, _ := strings.Cut(group, " ")
		l.Groups = append(l.Groups, access.Entry{DN: "cn=staff,ou=" + uuid, UUID: uuid, Members: []string{member}})
	}
	return l
}

func TestANamesakeGroupGrantsNothingAndStillRestricts(t *testing.T) {
	a, s := Accounts{Tree: pvefs.At(t.TempDir())}, syncOf(t, nil)
	const users = "user:ann@corp:1:0:\nuser:bob@corp:1:0:\ngroup:staff-corp:\nacl:1:/vms:ann@corp,bob@corp:PVEAuditor:\n" +
		"acl:1:/vms/100:@staff-corp:NoAccess:\nacl:1:/nodes:@staff-corp:PVEAuditor:\n"
	if err := a.Tree.Save(user.File, []byte(users)); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name         string
		listing      access.Listing
		confirmation string // a part of its error, "<nil>", or "" for none
		warnings     int
		want         string
	}{
		{"at first", listingOf("old ann"), "", 0, "ann/nodes bob/vms/100"},
		{"beside a namesake", listingOf("old ann", "new bob"), "several entries", 1, ""},
		{"alone again", listingOf("old ann"), "", 0, "ann/nodes bob/vms/100"},
		{"replaced", listingOf("new bob"), "", 1, ""},
		{"confirmed", listingOf("new bob"), "<nil>", 0, "ann/vms/100 bob/nodes"},
	} {
		if step.confirmation != "" {
			if _, err := a.ConfirmNamesakes(t.Context(), s.Realm, step.listing, Settings{"all": "1"}); !strings.Contains(fmt.Sprint(err), step.confirmation) {
				t.Errorf("%s: the confirmation gives %v, want %s", step.name, err, step.confirmation)
			}
		}
		warnings := 0
		if err := a.Sync(t.Context(), s, step.listing, Log{t.Logf, func(string, ...any) { warnings++ }}); err != nil {
			t.Fatal(err)
		}
		rules, err := access.NewAuthenticator(a.Tree).Rules()
		var got []string
		for _, name := range []string{"ann", "bob"} {
			for _, path := range []string{"/nodes", "/vms/100"} {
				if err == nil && rules.Check(access.Caller{User: name + "@corp"}, path, "Sys.Audit") == nil {
					got = append(got, name+path)
				}
			}
		}
		if strings.Join(got, " ") != step.want || warnings != step.warnings || err != nil {
			t.Errorf("%s: got %v, %d warnings and %v; want %q and %d", step.name, got, warnings, err, step.want, step.warnings)
		}
	}
}

func TestDamagedIdentitiesShutOutOnlyTheUsersOfOtherServers(t *testing.T) {
	a := Accounts{Tree: pvefs.At(t.TempDir())}
	err := a.Sync(t.Context(), syncOf(t, nil), listingOf(), Log{t.Logf, t.Errorf})
	if err == nil {
		err = os.WriteFile(a.Tree.Path("priv/realm-identities"), []byte("{"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{user.Root: "<nil>", "ann@corp": "is damaged"} {
		if _, err := access.NewAuthenticator(a.Tree).RightsOf(access.Caller{User: name}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", name, err, want)
		}
	}
}

func TestDeletedNamesAreForgottenOnlyForRoom(t *testing.T) {
	a := Accounts{Tree: pvefs.At(t.TempDir())}
	if err := a.Sync(t.Context(), syncOf(t, nil), listingOf(), Log{t.Logf, t.Errorf}); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]int{{10, 12}, {50000, 2}} {
		err := access.EditIdentities(t.Context(), a.Tree, "corp", func(r *access.RealmIdentities) error {
			for i := range c[0] {
				r.UUIDs[fmt.Sprint("leaver", i)] = "0123456789ab"
			}
			return nil
		})
		all, _ := access.ReadIdentities(a.Tree)
		if got := len(all.Realms["corp"].UUIDs); err != nil || got != c[1] {
			t.Errorf("with %d deleted users: %d are recorded (%v), want %d", c[0], got, err, c[1])
		}
	}
}
