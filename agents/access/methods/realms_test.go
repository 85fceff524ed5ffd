package methods

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"
	"time"

	"etcpve/agents/access"
	"etcpve/agents/kit/jobs"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/upid"
	"etcpve/fixtures/directory"
	"etcpve/fixtures/system"
	"etcpve/plugins/realm/ldap"
)

const people = `dn: uid=bea,dc=example,dc=org
objectClass: inetOrgPerson
uid: bea
cn: Bea
sn: Family
mail: bea@example.org
userPassword: hers

dn: cn=staff,dc=example,dc=org
objectClass: groupOfNames
cn: staff
member: uid=bea,dc=example,dc=org
`

// bringing is a node that knows directories and does the tasks that bring their users.
func bringing(t *testing.T) (*resttest.Tree, *resttest.Server, Options) {
	tree := resttest.NewTree(t)
	o := Options{Tree: tree.Mount, Node: "n1", Who: tree.Who, Late: 1, Realms: access.Realms{"ldap": ldap.Realm{Tree: tree.Mount}}, Log: slog.New(slog.DiscardHandler)}
	s := tree.Serve(Table(o))
	tasks, err := task.New(task.Options{Tree: tree.Mount, Node: "n1", LogDir: t.TempDir(), Handlers: Tasks(o), Log: o.Log})
	tree.Must(err)
	untilEnd(t, tasks.Run)
	return tree, s, o
}

// untilEnd has an agent work as long as the test.
func untilEnd(t *testing.T, run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// awaitBea waits until she is in user.cfg.
func awaitBea(tree *resttest.Tree) {
	tree.Helper()
	for end := time.Now().Add(time.Minute); !strings.Contains(tree.Read("user.cfg"), "bea@corp"); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			tree.Fatal(tree.Read("user.cfg"))
		}
	}
}

// TestPeopleOfADirectoryComeIn goes the whole way by the API: a realm is defined, its users
// are brought by a task, and one of them logs in.
func TestPeopleOfADirectoryComeIn(t *testing.T) {
	system.Test(t)
	server := directory.Serve(t, people)
	tree, s, _ := bringing(t)
	login := func(password string) int {
		status, _ := s.Ask("POST", "/api2/json/access/ticket", "Content-Type: application/x-www-form-urlencoded", url.Values{"username": {"bea"}, "realm": {"corp"}, "password": {password}})
		return status
	}
	define := fmt.Sprintf("realm=corp&type=ldap&mode=ldap&server1=%s&port=%s&user_attr=uid&bind_dn=%s&sync_attributes=%s&base_dn=", server.Address, directory.Port, url.QueryEscape(directory.Admin), url.QueryEscape("email=mail"))
	password := "&check-connection=1&password=" + url.QueryEscape(directory.Password)
	s.Want([][3]string{
		{"POST /access/domains " + define + "dc=none" + password, `null,"message":"nothing was changed: base_dn 'dc=none'`, ""},
		{"GET /access/domains/corp", `null,"message":"domain 'corp' does not exist`, ""},
		{"POST /access/domains " + define + url.QueryEscape(directory.Base) + password, `null}`, ""},
		{"GET /access/domains/corp/check", `null}`, ""},
		{"POST /access/domains/corp/sync", `null,"message":"Parameter verification failed`, ""},
		{"POST /access/domains/corp/sync scope=both&dry-run=1", `"UPID:n1:`, ""},
	})
	if login("hers") != 401 || strings.Contains(tree.Read("user.cfg"), "bea") {
		t.Error("who is not in user.cfg came in")
	}
	s.Want([][3]string{{"POST /access/domains/corp/sync scope=both", `"UPID:n1:`, "null,"}})
	awaitBea(tree)
	if text := tree.Read("user.cfg"); !strings.Contains(text, "user:bea@corp:1:0:::bea@example.org:::\n") || !strings.Contains(text, "group:staff-corp:bea@corp::\n") {
		t.Error(text)
	}
	if right, wrong := login("hers"), login("his"); right != 200 || wrong != 401 {
		t.Errorf("the right password: %d, a wrong one: %d", right, wrong)
	}
}

// TestJobsBringUsersWhenDue: saving jobs.cfg is enough.
func TestJobsBringUsersWhenDue(t *testing.T) {
	system.Test(t)
	server := directory.Serve(t, people)
	tree, _, o := bringing(t)
	tree.Put("domains.cfg", fmt.Sprintf("ldap: corp\n\tmode ldap\n\tserver1 %s\n\tport %s\n\tuser_attr uid\n\tbind_dn %s\n\tbase_dn %s\n", server.Address, directory.Port, directory.Admin, directory.Base))
	tree.Put("priv/realm/corp.pw", directory.Password+"\n")
	tree.Put("jobs.cfg", "realm-sync: off\n\trealm corp\n\tschedule *:*:*\n\tscope both\n\tenabled 0\n")
	agent := jobs.New(jobs.Options{Tree: tree.Mount, Node: "n1", Dir: t.TempDir(), Log: o.Log, Kinds: map[string]jobs.Kind{"realm-sync": Jobs(tree.Mount, "n1")}})
	untilEnd(t, agent.Run)
	tree.Put("jobs.cfg", tree.Read("jobs.cfg")+"\nrealm-sync: often\n\trealm corp\n\tschedule *:*:*\n\tscope users\n\tenable-new 0\n")
	awaitBea(tree)
	if text := tree.Read("user.cfg"); !strings.Contains(text, "user:bea@corp:0:") || strings.Contains(text, "staff-corp") {
		t.Errorf("the job was to bring users alone, who may not log in yet: %s", text)
	}
	for end := time.Now().Add(time.Minute); jobs.LastRun(tree.Mount, "realm-sync", "often") == 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("no node knows of it")
		}
	}
}

func TestASyncThatBlocksANamesakeEndsWithWarnings(t *testing.T) {
	system.Test(t)
	server := directory.Serve(t, people)
	tree, s, _ := bringing(t)
	tree.Put("domains.cfg", fmt.Sprintf("ldap: corp\n\tmode ldap\n\tserver1 %s\n\tport %s\n\tuser_attr uid\n\tbind_dn %s\n\tbase_dn %s\n", server.Address, directory.Port, directory.Admin, directory.Base))
	tree.Put("priv/realm/corp.pw", directory.Password+"\n")
	tree.Put("priv/realm-identities", `{"format":1,"realms":{"corp":{"uuids":{"bea":"earlier-bea0"}}}}`)
	tree.Put("user.cfg", tree.Read("user.cfg")+"user:bea@corp:1:0:\n")
	login := func() (int, string) {
		return s.Ask("POST", "/api2/json/access/ticket", "Content-Type: application/x-www-form-urlencoded", url.Values{"username": {"bea@corp"}, "password": {"hers"}})
	}
	if status, body := login(); status != 401 || !strings.Contains(body, "pveum realm confirm corp --users bea@corp") {
		t.Errorf("the namesake's login: got %d %s, want 401 with the remedy", status, body)
	}
	started, err := task.Asking{Tree: tree.Mount, Node: "n1"}.Hand(t.Context(), task.Request{Type: syncTask, ID: "corp", User: "root@pam", Params: map[string]string{"scope": "users"}})
	tree.Must(err)
	id, err := upid.Parse(started)
	tree.Must(err)
	if status, err := task.Await(t.Context(), tree.Mount, id); status != "WARNINGS: 1" {
		t.Errorf("the sync ends with %q (%v), want one warning", status, err)
	}
	s.Want([][3]string{{"POST /access/domains/corp/confirm users=bea@corp", `null}`, `null,"message":"Permission check failed`}})
	if status, body := login(); status != 200 {
		t.Errorf("after the confirmation: got %d %s, want 200", status, body)
	}
}
