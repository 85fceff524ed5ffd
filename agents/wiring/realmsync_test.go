package wiring

import (
	"fmt"
	"strings"
	"testing"

	"github.com/go-ldap/ldap/v3"

	"etcpve/agents/access"
	"etcpve/fixtures/directory"
	"etcpve/fixtures/system"
)

// A syncedRealm is a real slapd with the users ann and bea, who is in the group admins, beside a mounted tree.
type syncedRealm struct {
	*desk
	server directory.Server
}

const (
	beaDN    = "uid=bea," + directory.Base
	adminsDN = "cn=admins," + directory.Base
)

// try runs one command of pveum.
func (r syncedRealm) try(line string) (output string, isOK bool) {
	var said strings.Builder
	status := tools["pveum"](r.env()).Run(r.Context(), strings.Fields(line), strings.NewReader(directory.Password+"\n"), &said, &said)
	r.Logf("pveum %s\n%s", line, &said)
	return said.String(), status == 0
}

func (r syncedRealm) pveum(lines ...string) {
	r.Helper()
	for _, line := range lines {
		if said, isOK := r.try(line); !isOK {
			r.Fatalf("pveum %s: %s", line, said)
		}
	}
}

// createBea makes new entries for her and her group, in place of earlier ones.
func (r syncedRealm) createBea() {
	r.Helper()
	c, err := ldap.DialURL("ldap://" + r.server.Address + ":" + directory.Port)
	r.must(err)
	defer c.Close()
	r.must(c.Bind(directory.Admin, directory.Password))
	for dn, attributes := range map[string]map[string]string{
		beaDN:    {"objectClass": "inetOrgPerson", "cn": "Bea", "sn": "B", "userPassword": "hers"},
		adminsDN: {"objectClass": "groupOfNames", "member": beaDN},
	} {
		_ = c.Del(ldap.NewDelRequest(dn, nil)) // if it stays, Add fails
		request := ldap.NewAddRequest(dn, nil)
		for name, value := range attributes {
			request.Attribute(name, []string{value})
		}
		r.must(c.Add(request))
	}
}

// wantGuests compares the guests that bea may see.
func (r syncedRealm) wantGuests(when string, want ...int) {
	r.Helper()
	rules, err := r.people.Who.Rules()
	r.must(err)
	var got []int
	for vmid := 101; vmid <= 105; vmid++ {
		if rules.Check(access.Caller{User: "bea@corp"}, fmt.Sprint("/vms/", vmid), "VM.Audit") == nil {
			got = append(got, vmid)
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.Fatalf("%s: bea sees %v, want %v; user.cfg is\n%s", when, got, want, r.people.Read("user.cfg"))
	}
}

func newSyncedRealm(t *testing.T) syncedRealm {
	r := syncedRealm{newDesk(t), directory.Serve(t, fmt.Sprintf("dn: uid=ann,%s\nobjectClass: inetOrgPerson\nuid: ann\ncn: Ann\nsn: A\n\n"+
		"dn: cn=staff,%[1]s\nobjectClass: groupOfNames\ncn: staff\nmember: %s\n", directory.Base, beaDN))}
	r.createBea()
	r.pveum(fmt.Sprintf("realm add corp --type ldap --server1 %s --port %s --capath %s --user_attr uid --base_dn %s --bind_dn %s --password", r.server.Address, directory.Port, r.server.Authority, directory.Base, directory.Admin))
	return r
}

// wantLogin compares the outcome of bea's login: "" or a part of the refusal.
func (r syncedRealm) wantLogin(when, want string) {
	r.Helper()
	said, isOK := r.try("ticket bea@corp --password hers")
	if isOK != (want == "") || !strings.Contains(said, want) {
		r.Fatalf("%s: her login gives %q, want %q", when, said, want)
	}
}

const (
	uuidHasChanged = "its UUID in the directory has changed"
	grantToBea     = "acl modify /vms/101 --users bea@corp --roles PVEAuditor"
	grantToAdmins  = "acl modify /vms/102 --groups admins-corp --roles PVEAuditor"
)

func TestANamesakeNeedsAConfirmation(t *testing.T) {
	system.Test(t)
	r := newSyncedRealm(t)
	r.pveum("realm sync corp --scope both", grantToBea, grantToAdmins)
	older := r.people.Read("user.cfg")
	for _, filters := range []string{"--delete filter", "--filter (uid=bea) --group_filter (cn=admins)"} { // with them, every UUID changes
		r.pveum("realm modify corp " + filters)
		for _, options := range []string{"both", "users", "groups", "both --remove-vanished entry;properties", "both --remove-vanished acl;entry"} {
			sync := "realm sync corp --scope " + options
			r.createBea()
			r.wantLogin("before "+sync, uuidHasChanged)
			r.pveum(sync + " --dry-run")
			r.wantGuests("after a dry run of "+sync, 101, 102)
			for range 2 {
				if said, _ := r.try(sync); !strings.Contains(said, "warning: user 'bea@corp' is blocked") || !strings.Contains(said, "warning: group 'admins-corp' is blocked") {
					t.Fatalf("%s says %q, want a warning for the user and one for the group", sync, said)
				}
			}
			r.people.Put("user.cfg", older)
			r.pveum("user modify bea@corp --enable 1")
			r.wantGuests("after " + sync)
			r.wantLogin("after "+sync, uuidHasChanged)
			r.pveum("realm confirm corp --users bea@corp", sync)
			r.wantGuests("after the confirmation of the user alone", 101)
			r.wantLogin("after her confirmation", "")
			r.pveum("realm confirm corp --all")
			r.wantGuests("after both confirmations", 101, 102)
		}
	}
}

func TestAnOlderUserFileGivesANamesakeNothing(t *testing.T) {
	system.Test(t)
	r := newSyncedRealm(t)
	const sync = "realm sync corp --scope both --remove-vanished acl;entry"
	r.pveum(sync, grantToBea, grantToAdmins)
	older := r.people.Read("user.cfg")
	r.pveum("realm modify corp --filter (uid=ann) --group_filter (cn=staff)", sync, sync, "realm modify corp --delete filter,group_filter")
	r.createBea()
	r.people.Put("user.cfg", older)
	r.wantLogin("when a file has brought the deleted user back", uuidHasChanged)
	r.pveum(sync)
	r.wantGuests("after the next sync")

	r.pveum("user delete bea@corp", "group delete admins-corp", sync)
	r.wantLogin("as a new user", "")
	r.wantGuests("as a new user")
	r.people.Put("user.cfg", older)
	r.pveum(sync)
	r.wantGuests("as a new user under the older file")
}

func TestPermissionsReturnOnlyToTheSameEntryOfADirectory(t *testing.T) {
	system.Test(t)
	r := newSyncedRealm(t)
	const (
		sync = "realm sync corp --scope both --remove-vanished entry;properties"
		hide = "realm modify corp --filter (uid=ann) --group_filter (cn=staff)"
		show = "realm modify corp --delete filter,group_filter"
	)
	r.pveum(sync, "group add local", "user modify bea@corp --groups local --append", "role add Look --privs VM.Audit", grantToBea,
		"acl modify /vms/102 --groups admins-corp --roles PVEAuditor", "acl modify /vms/103 --groups local --roles PVEAuditor",
		"acl modify /vms/104 --users bea@corp --roles Look", "acl modify /vms/105 --groups staff-corp --roles PVEAuditor")
	r.people.Put("priv/tfa.cfg", `{"users":{"bea@corp":{"totp":[{"id":"phone","entry":"otpauth://totp/bea?secret=JBSWY3DPEHPK3PXP"}]}}}`)
	hasFactor := func() bool { return strings.Contains(r.people.Read("priv/tfa.cfg"), "phone") }

	r.pveum(hide, sync, sync, "user add other@pve")
	r.wantGuests("while she is missing")
	r.pveum(show, sync)
	r.wantGuests("after her return", 101, 102, 103, 104, 105)
	if !hasFactor() {
		t.Error("her permissions have returned without her second factor")
	}

	r.pveum("user modify bea@corp --enable 0", hide, sync)
	r.people.Put("user.cfg", strings.Replace(r.people.Read("user.cfg"), "role:Look:VM.Audit:\n", "", 1))
	r.pveum("role add Look --privs VM.Audit,VM.Console", show, sync)
	r.wantGuests("after the return of a disabled user")
	r.pveum("user modify bea@corp --enable 1")
	r.wantGuests("after her role was replaced", 101, 102, 103, 105)

	r.pveum(hide, strings.Replace(sync, "both", "users", 1))
	r.pveum(show, sync)
	r.wantGuests("after a sync of users alone", 101, 102, 103, 105)

	r.pveum(hide, sync)
	r.createBea()
	r.pveum(show, sync)
	r.wantGuests("as a namesake", 105)
	r.pveum(hide, sync, show, sync)
	r.wantGuests("after the namesake's return", 105)
	if hasFactor() {
		t.Error("the namesake has her second factor")
	}
	r.pveum(grantToBea, "user modify bea@corp --groups local --append")
	r.wantGuests("after a confirmation", 101, 103, 105)

	r.pveum(hide, sync, sync+";acl")
	if users := r.people.Read("user.cfg"); strings.Contains(users, "bea@") || strings.Contains(users, "admins-") {
		t.Errorf("a later sync with acl has left entries:\n%s", users)
	}
}
