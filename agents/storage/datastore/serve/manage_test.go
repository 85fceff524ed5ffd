package serve_test

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/storage/datastore"
)

// manage asks about backups as a user does, and returns the answer or an error.
func (s *server) manage(user, what string) string {
	s.t.Helper()
	verb, path, _ := strings.Cut(what, " ")
	path, query, _ := strings.Cut(path, "?")
	c := endpoint.New(s.At.Host, s.At.Port, s.At.Fingerprint)
	defer c.Close()
	c.Header.Set("Authorization", "PBSAPIToken="+user+":right")
	values, err := url.ParseQuery(query)
	if err != nil {
		s.t.Fatal(err)
	}
	said := json.RawMessage("null")
	if verb == http.MethodGet || verb == http.MethodDelete {
		path, values = path+"?"+query, nil
	}
	if err := c.Ask(s.t.Context(), verb, "admin/datastore"+path, values, &said); err != nil {
		return err.Error()
	}
	return string(said)
}

// keep makes a small backup at a second of 2026.
func (s *server) keep(user, id string, second int) datastore.Snapshot {
	s.t.Helper()
	n := datastore.Snapshot{Type: "vm", ID: id, Time: time.Date(2026, 1, 2, 3, 4, second, 0, time.UTC)}
	b, err := datastore.Create(s.t.Context(), s.as(user), n, nil)
	if err == nil {
		err = errors.Join(b.Blob(s.t.Context(), "qemu-server.conf", []byte("name: a\n")), b.Finish(s.t.Context(), "one\ntwo"))
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func TestWhoMayDoWhat(t *testing.T) {
	s := newServer(t)
	s.keep("joe@pve!backup", "100", 1)
	s.keep("root@pam!node", "101", 1)
	const at = "backup-type=vm&backup-id=100&backup-time=1767323041"
	for _, step := range []struct{ user, what, want string }{
		{"joe@pve", "GET", `"store":"backups"`},
		{"eve@pve", "GET", `[]`},
		{"eve@pve", "GET /backups/snapshots", "403"},
		{"eve@pve", "GET /other/status", "403"},
		{"joe@pve", "GET /backups/status", `"avail"`},
		{"joe@pve", "GET /backups/snapshots", `"100"`},
		{"joe@pve!other", "GET /backups/snapshots", `[]`},
		{"ann@pve", "GET /backups/snapshots", `[]`},
		{"root@pam", "GET /backups/groups", `"101"`},
		{"ann@pve", "GET /backups/notes?" + at, "403"},
		{"joe@pve", "GET /backups/notes?" + at, `"one\ntwo"`},
		{"joe@pve", "GET /backups/files?" + at, `qemu-server.conf.blob`},
		{"joe@pve", "GET /backups/protected?" + at, `false`},
		{"joe@pve", "PUT /backups/protected?protected=true&" + at, `null`},
		{"root@pam", "DELETE /backups/snapshots?" + at, "protected"},
		{"joe@pve", "PUT /backups/protected?protected=0&" + at, `null`},
		{"ann@pve", "DELETE /backups/snapshots?" + at, "403"},
		{"joe@pve", "GET /backups/files?backup-type=vm&backup-id=100&backup-time=7", "404"},
		{"joe@pve", "POST /backups/namespace?name=a", "403"},
		{"root@pam", "POST /backups/namespace?name=a", `"a"`},
		{"root@pam", "POST /backups/namespace?name=b&parent=a", `"a/b"`},
		{"root@pam", "POST /backups/namespace?name=..&parent=a", "400"},
		{"joe@pve", "GET /backups/namespace?parent=a&max-depth=0", `[{"ns":"a"}]`},
		{"joe@pve", "GET /backups/namespace", `[{"ns":""},{"ns":"a"},{"ns":"a/b"}]`},
		{"root@pam", "DELETE /backups/namespace?ns=a", "not empty"},
		{"root@pam", "DELETE /backups/namespace?ns=a/b", "null"},
		{"joe@pve", "DELETE /backups/snapshots?" + at, "null"},
		{"joe@pve", "GET /backups/snapshots", `[]`},
	} {
		if got := s.manage(step.user, step.what); !strings.Contains(got, step.want) {
			t.Errorf("%s: %s: %s; want %s", step.user, step.what, got, step.want)
		}
	}
	if _, err := s.as("ann@pve").Open(t.Context(), datastore.Snapshot{Type: "vm", ID: "101", Time: time.Unix(1767323041, 0)}); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("another's backup is read: %v", err)
	}
}

func TestPruning(t *testing.T) {
	s := newServer(t)
	var first datastore.Snapshot
	for n := range 4 {
		if made := s.keep("joe@pve!backup", "100", n); n == 0 {
			first = made
		}
	}
	store := s.as("joe@pve")
	if err := store.Protect(t.Context(), first, true); err != nil {
		t.Fatal(err)
	}
	for _, preview := range []bool{true, false} {
		all, err := store.Prune(t.Context(), first, map[string]int{"keep-last": 2}, preview)
		kept := ""
		for _, d := range all {
			kept += map[bool]string{true: "k", false: "r"}[d.Keep]
		}
		if err != nil || kept != "krkk" {
			t.Errorf("%s, %v", kept, err)
		}
	}
	if left, err := store.Snapshots(t.Context(), "", ""); err != nil || len(left) != 3 {
		t.Errorf("%v, %v", left, err)
	}
	if _, err := store.Prune(t.Context(), datastore.Snapshot{Type: "vm"}, nil, false); err == nil {
		t.Error("a group without a name is pruned")
	}
}

// TestLogIn: by a password, which gives a ticket; and not with a wrong one.
func TestLogIn(t *testing.T) {
	s := newServer(t)
	if _, _, _, err := s.as("joe@pve").Space(t.Context()); err != nil {
		t.Error(err)
	}
	s.At.Password = "wrong"
	for _, user := range []string{"joe@pve", "joe@pve!backup"} {
		if _, _, _, err := s.as(user).Space(t.Context()); err == nil || !strings.Contains(err.Error(), "authentication") {
			t.Errorf("%s: %v", user, err)
		}
	}
}

// TestTheEndOfAServer is an error of what goes on there, and leaves nothing.
func TestTheEndOfAServer(t *testing.T) {
	s := newServer(t)
	b, err := s.as("joe@pve").Begin(t.Context(), datastore.Snapshot{Type: "vm", ID: "100", Time: time.Unix(1767323041, 0)})
	if err != nil {
		t.Fatal(err)
	}
	s.End()
	if err := b.Blob(t.Context(), "a.blob", everybody.Encode(nil)); err == nil || !strings.Contains(err.Error(), "is lost") {
		t.Errorf("%v", err)
	}
	if left, _ := fs.Glob(os.DirFS(s.Dir), "vm/100/*Z"); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}
