package access

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
	"etcpve/fixtures/golden"
)

func rules(t *testing.T, suite, part, file string) Rules {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(golden.Dir(t, suite), part, file))
	if err != nil {
		t.Fatal(err)
	}
	return Rules{Config: user.Parse(string(text)), Now: time.Now()}
}

func caller(t *testing.T, id string) Caller {
	t.Helper()
	c, err := ParseCaller(id)
	if err != nil || c.String() != id {
		t.Fatalf("%s is read as %s, %v", id, c, err)
	}
	return c
}

func TestGoldenPermissions(t *testing.T) {
	type testCase struct {
		Name, Cfg, Kind, Subject, Path string
		Expected                       []string
	}
	for _, c := range golden.Cases[testCase](t, "access", "perm") {
		golden.Case(t, "access", c.Name, func(t *testing.T) {
			ask := map[string]func(Rules, Caller, string) Grant{"roles": Rules.Roles, "permissions": Rules.Privileges}[c.Kind]
			if ask == nil {
				t.Fatalf("no kind '%s'", c.Kind)
			}
			got := ask(rules(t, "access", "perm", c.Cfg), caller(t, c.Subject), c.Path).Names()
			if !slices.Equal(got, c.Expected) {
				t.Errorf("%s; want %s", got, c.Expected)
			}
		})
	}
}

func TestGoldenWhoMayAsk(t *testing.T) {
	type testCase struct {
		Name, Cfg, Caller string
		UserID            *string
		Expected          map[string]Grant
		Error             *struct {
			Code    int
			Message string
		}
	}
	for _, c := range golden.Cases[testCase](t, "access", "api_permissions") {
		golden.Case(t, "access", c.Name, func(t *testing.T) {
			r := rules(t, "access", "api_permissions", c.Cfg)
			who := caller(t, c.Caller)
			about := who
			if c.UserID != nil {
				about = caller(t, *c.UserID)
			}
			err := r.CheckAsk(who, about)
			if c.Error != nil {
				// A *Denied is what is answered with 403.
				if _, isDenied := errors.AsType[*Denied](err); c.Error.Code != 403 || !isDenied || err.Error() != c.Error.Message {
					t.Errorf("%v; want %+v", err, *c.Error)
				}
				return
			}
			if got := r.Effective(about); err != nil || !reflect.DeepEqual(got, c.Expected) {
				t.Errorf("%v, %v; want %v", got, err, c.Expected)
			}
		})
	}
}

const sample = `user:ann@pve:1:0:
user:bob@corp:1:1000:
user:cat@pve:0:0:
user:dan@pve:1:0:
token:ann@pve!all:0:0:
token:ann@pve!few:0:1:
token:ann@pve!old:1000:0:
group:ops:ann@pve,bob@corp,cat@pve:
group:guests:ann@pve:
pool:web::100,101:nas:
pool:web/db::102:nas,fast:
role:Look:VM.Audit:
role:Power:VM.Audit,VM.PowerMgmt:
acl:1:/vms:@ops:Look:
acl:0:/vms:@guests:Power:
acl:1:/vms/200:ann@pve:PVEVMUser:
acl:1:/vms/300:@ops:NoAccess:
acl:1:/pool/web:@guests:PVEDatastoreUser,Power:
acl:1:/:ann@pve!few:Look:
acl:1:/pool/web/db:dan@pve:NoAccess:
acl:1:/storage:dan@pve:PVEDatastoreAdmin:
acl:1:/storage/fast/x:dan@pve:PVEDatastoreUser:
`

func TestPrivileges(t *testing.T) {
	r := Rules{Config: user.Parse(sample), Now: time.Unix(5000, 0)}
	if len(r.Warnings) > 0 {
		t.Fatal(r.Warnings)
	}
	for _, c := range []struct{ who, path, want string }{
		{"ann@pve", "/vms", "VM.Audit VM.PowerMgmt"}, // all groups together
		{"ann@pve", "/vms/400", "VM.Audit"},          // Power does not propagate
		{"ann@pve", "/vms/300", ""},                  // NoAccess hides what is above
		{"ann@pve", "/vms/300/x", ""},                // and below
		{"ann@pve", "/storage/nas", "Datastore.AllocateSpace Datastore.Audit VM.Audit VM.PowerMgmt"},
		{"ann@pve", "/vms/102", "Datastore.AllocateSpace Datastore.Audit VM.Audit VM.PowerMgmt"}, // nested pool
		{"ann@pve", "/vms/0100", "VM.Audit"},
		{"ann@pve!all", "/vms", "VM.Audit VM.PowerMgmt"},
		{"ann@pve!few", "/vms/400", "VM.Audit"},
		{"ann@pve!few", "/nodes", ""}, // the user has nothing there
		{"ann@pve!gone", "/vms", ""},
		{"dan@pve", "/storage/nas", ""}, // one pool's NoAccess is enough
		{"dan@pve", "/storage/slow", "Datastore.Allocate Datastore.AllocateSpace Datastore.AllocateTemplate Datastore.Audit"},
		{"dan@pve", "/storage/fast/x", "Datastore.AllocateSpace Datastore.Audit"},
		{"dan@pve", "", ""},
		{"dan@pve", "/storage/+1 ?", ""},
		{"root@pam", "/any", strings.Join(user.Privileges(), " ")},
	} {
		if got := strings.Join(r.Privileges(caller(t, c.who), c.path).Names(), " "); got != c.want {
			t.Errorf("%s on %s: %q; want %q", c.who, c.path, got, c.want)
		}
	}
}

func TestOnlyTheActiveAreAllowed(t *testing.T) {
	r := Rules{Config: user.Parse(sample), Now: time.Unix(5000, 0)}
	for who, want := range map[string]string{
		"ann@pve": "", "root@pam": "",
		"ann@pve!all":  "",
		"ann@pve!old":  "token 'old' access expired",
		"ann@pve!gone": "no such token 'gone' for user 'ann@pve'",
		"bob@corp":     "user 'bob@corp' access expired",
		"cat@pve":      "user 'cat@pve' is disabled",
		"dan@pve":      "Permission check failed (/vms/400, VM.Audit)",
		"eve@pve":      "no such user ('eve@pve')",
	} {
		c, got := caller(t, who), ""
		err := r.Check(c, "/vms/400", "VM.Audit")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %q; want %q", who, got, want)
		}
	}
	ann := caller(t, "ann@pve")
	if r.Check(ann, "/vms/400", "VM.Audit", "VM.PowerMgmt") == nil || r.CheckAny(ann, "/vms/400", "VM.PowerMgmt", "VM.Audit") != nil {
		t.Error("one privilege is as good as two, or two are needed where one is enough")
	}
	if err := r.CheckAny(ann, "/nodes", "Sys.Audit", "Sys.Modify"); err == nil || err.Error() != "Permission check failed (/nodes, Sys.Audit|Sys.Modify)" {
		t.Error(err)
	}
	for _, id := range []string{"", "ann", "ann@pve!", "ann@pve!a b", "a:b@pve"} {
		if c, err := ParseCaller(id); err == nil {
			t.Errorf("%q is read as %v", id, c)
		}
	}
}

func TestCapabilitiesAreThoseOfAnyPath(t *testing.T) {
	r := Rules{Config: user.Parse("user:ann@pve:1:0:\npool:web::100::\nacl:1:/vms/100:ann@pve:PVEVMUser:\nacl:1:/pool/web:ann@pve:PVEDatastoreUser:\n")}
	got := r.Capabilities(Caller{User: "ann@pve"})
	if got["vms"]["VM.PowerMgmt"] != 1 || got["storage"]["Datastore.AllocateSpace"] != 1 || len(got["nodes"]) != 0 || got["nodes"] == nil || got["dc"] == nil {
		t.Errorf("%v", got)
	}
	if got := r.Capabilities(Root); got["dc"]["Sys.Audit"] != 1 || got["mapping"]["Mapping.Use"] != 1 || got["dc"]["VM.Audit"] != 0 {
		t.Errorf("root: %v", got)
	}
}

func TestADeletedPoolStillRestrictsItsNetworks(t *testing.T) {
	const rest = "user:ann@pve:1:0:\nacl:1:/sdn:ann@pve:PVESDNUser:\nacl:1:/pool/web:ann@pve:NoAccess:\n"
	pool := kept.Pool.Named("web")
	members := kept.Defined(user.File, "pool:web::::vnet/office/lan/*:\n")[pool].Members
	e := (&kept.Records{List: []*kept.Record{{Object: pool, Members: members}}}).Apply(rest)
	r := Rules{Config: e.Config, limit: e.Limit, deletedPools: e.LimitPools}
	for path, want := range map[string]bool{"lan": false, "lan/5": false, "other": true} {
		if err := r.Check(Caller{User: "ann@pve"}, "/sdn/zones/office/"+path, "SDN.Use"); (err == nil) != want {
			t.Errorf("%s: got %v, want allowed: %t", path, err, want)
		}
	}
}

func TestAnEntryOfALaterReleaseEndsTheInheritance(t *testing.T) {
	const users = "user:bob@pve:1:0:\ntoken:bob@pve!ci:0:1::\ngroup:ops:bob@pve::\nacl:1:/vms:bob@pve,bob@pve!ci:PVEVMAdmin:\n"
	for entry, want := range map[string][]string{
		"acl:1:/vms/100:bob@pve,bob@pve!ci:PVEFutureViewer:":           nil,
		"acl:1:/vms/100:@ops,bob@pve!ci:PVEFutureViewer:":              nil,
		"acl:1:/vms/100:bob@pve,bob@pve!ci:PVEVMUser:until=2030:":      nil,
		"acl:1:/vms/100:bob@pve,bob@pve!ci:PVEFutureViewer,PVEVMUser:": {"PVEVMUser"},
		"acl:1:/vms/101:bob@pve,bob@pve!ci:PVEFutureViewer:":           {"PVEVMAdmin"},
		"acl:1:/vms/100:bob@pve,bob@pve!ci:DeletedOwnRole:":            {"PVEVMAdmin"}, // as in Proxmox VE
	} {
		r := Rules{Config: user.Parse(users + entry + "\n"), Now: time.Now()}
		for _, who := range []string{"bob@pve", "bob@pve!ci"} {
			if got := r.Roles(caller(t, who), "/vms/100").Names(); !slices.Equal(got, want) {
				t.Errorf("with %s, %s has %q, want %q", entry, who, got, want)
			}
		}
	}
}
