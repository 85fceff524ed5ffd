package accounts

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"etcpve/agents/access"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/golden"
)

// published is a configuration as the golden data has it.
type published struct {
	Users  map[string]publishedUser `json:"users"`
	Groups map[string]struct {
		Users   map[string]int `json:"users"`
		Comment string         `json:"comment"`
	} `json:"groups"`
	Root publishedNode `json:"acl_root"`
}

type publishedUser struct {
	Enable, Expire       int64
	Firstname, Lastname  string
	Email, Comment, Keys string
	Tokens               map[string]any
	Username             string
}

type publishedNode struct {
	Users, Groups, Tokens map[string]map[string]int
	Children              map[string]publishedNode
}

// config is what a published configuration means. Root is enabled, whatever it says.
func (p published) config() *user.Config {
	c := user.New()
	for id, u := range p.Users {
		c.Users[id] = &user.User{Enable: u.Enable == 1 || id == user.Root, Expire: u.Expire, First: u.Firstname, Last: u.Lastname, Email: u.Email,
			Comment: u.Comment, Keys: u.Keys, Groups: map[string]bool{}, Tokens: map[string]*user.Token{}}
		for token := range u.Tokens {
			c.Users[id].Tokens[token] = &user.Token{}
		}
	}
	for name, g := range p.Groups {
		c.Groups[name] = &user.Group{Users: map[string]bool{}, Comment: g.Comment}
		for id := range g.Users {
			c.Groups[name].Users[id] = true
		}
	}
	p.Root.grant(c.ACL)
	return c
}

func (p publishedNode) grant(n *user.Node) {
	for _, list := range []struct {
		from map[string]map[string]int
		to   map[string]map[string]bool
	}{{p.Users, n.Users}, {p.Groups, n.Groups}, {p.Tokens, n.Tokens}} {
		for who, roles := range list.from {
			list.to[who] = map[string]bool{}
			for role, propagate := range roles {
				list.to[who][role] = propagate == 1
			}
		}
	}
	for name, child := range p.Children {
		inner := user.New().ACL
		n.Children[name] = inner
		child.grant(inner)
	}
}

func TestGoldenRealmSync(t *testing.T) {
	var context struct {
		Domains map[string]map[string]any
		Initial published
		Answer  access.Listing `json:"directory_answer"`
	}
	text, err := os.ReadFile(filepath.Join(golden.Dir(t, "access"), "realm_sync/context.json"))
	if err == nil {
		err = json.Unmarshal(text, &context)
	}
	if err != nil {
		t.Fatal(err)
	}
	type testCase struct {
		Name       string
		Parameters map[string]any
		Expected   published
	}
	for _, c := range golden.Cases[testCase](t, "access", "realm_sync") {
		golden.Case(t, "access", c.Name, func(t *testing.T) {
			settings := Settings{}
			for key, value := range c.Parameters {
				settings[key] = fmt.Sprint(value)
			}
			realm := access.RealmConfig{ID: settings["realm"], Values: map[string]string{}}
			for key, value := range context.Domains[realm.ID] {
				realm.Values[key] = fmt.Sprint(value)
			}
			realm.Type = realm.Values["type"]
			s, err := NewSync(realm, slices.Collect(maps.Keys(context.Domains)), settings)
			if err != nil {
				t.Fatal(err)
			}
			got := context.Initial.config()
			s.apply(got, read(realm, context.Answer, got.Users), Log{t.Logf, t.Logf})
			if want := c.Expected.config(); !reflect.DeepEqual(got, want) {
				t.Errorf("users %v\n%s\nwant\n%s", slices.Sorted(maps.Keys(got.Users)), user.Write(got), user.Write(want))
			}
		})
	}
}

// directory is one of n users, of whom the first hundred are in a group and the others in
// a group within that.
func directory(n int) (l access.Listing) {
	outer, inner := access.Entry{DN: "cn=all,dc=x", Members: []string{"CN=Inner, DC=x"}}, access.Entry{DN: "cn=inner, dc=x", Members: []string{"cn=all,dc=x"}}
	for i := range n {
		name := fmt.Sprintf("user%05d", i)
		l.Users = append(l.Users, access.Entry{DN: "uid=" + name + ",dc=x", Attributes: map[string][]string{"uid": {name}, "mail": {name + "@example.org"}}})
		if g := &outer; i >= 100 {
			g = &inner
			g.Members = append(g.Members, "uid="+name+",dc=x")
		} else {
			g.Members = append(g.Members, "UID="+name+",DC=x")
		}
	}
	l.Groups = []access.Entry{outer, inner}
	return l
}

func syncOf(t *testing.T, settings Settings) Sync {
	t.Helper()
	realm := access.RealmConfig{ID: "corp", Type: "ldap", Values: map[string]string{"sync_attributes": "email=mail", "sync-defaults-options": "scope=both"}}
	s, err := NewSync(realm, []string{"my-corp", "corp", "pam"}, settings)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestManyUsersAreQuick brings as many users as the file can have, twice, and has one go.
func TestManyUsersAreQuick(t *testing.T) {
	a, l := Accounts{Tree: pvefs.At(t.TempDir())}, directory(10000)
	for i := range 3 {
		begun, lines := time.Now(), 0
		if err := a.Sync(t.Context(), syncOf(t, Settings{"remove-vanished": "entry"}), l, Log{func(string, ...any) { lines++ }, t.Errorf}); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(a.Tree.Path(user.File))
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%d users, %d changes: %s, %d KiB", len(l.Users), lines, time.Since(begun), info.Size()>>10)
		if want := []int{10002, 0, 3}[i]; lines != want {
			t.Errorf("%d changes; want %d", lines, want)
		}
		if i == 1 {
			l = directory(9999)
		}
	}
}
