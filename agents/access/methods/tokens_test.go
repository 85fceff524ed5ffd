package methods

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/user"
)

const tokensOfAnn = "/access/users/ann@pve/token/"

func TestTheTokenPolicyJudgesOnlyChanges(t *testing.T) {
	tree, s := serve(t)
	tree.Put("datacenter.cfg", "token-policy: max-lifetime=3600,default-to-max-lifetime=1,require-privilege-separation=1\n")
	const refused = `null,"message":"generating token failed: the token-policy in datacenter.cfg requires `
	begun := time.Now().Unix()
	s.Want([][3]string{
		{"POST " + tokensOfAnn + "new privsep=0", refused + "privilege separation", ""},
		{"POST " + tokensOfAnn + "new expire=" + fmt.Sprint(begun+86400), refused + "an expiry date within 3600 seconds", ""},
		{"PUT " + tokensOfAnn + "ci comment=older&expire=0&privsep=0", `{"comment":"older"`, ""},
		{"GET /access/permissions?path=/vms/100", "", `{"/vms/100":{"VM.Allocate"`},
	})
	if secrets := tree.Read(user.TokenFile); strings.Contains(secrets, "!new") {
		t.Errorf("a refused token has a secret:\n%s", secrets)
	}
	s.Want([][3]string{{"POST " + tokensOfAnn + "new", `{"full-tokenid":"ann@pve!new"`, ""}})
	if got := user.Parse(tree.Read(user.File)).Users["ann@pve"].Tokens["new"].Expire; got < begun+3600 || got > time.Now().Unix()+3600 {
		t.Errorf("the new token expires at %d, want an hour after %d", got, begun)
	}
}

func TestAnExtensionCanRequireANewSecret(t *testing.T) {
	tree, s := serve(t)
	tree.Put("datacenter.cfg", "token-policy: disallow-expiry-extension=1,allow-extension-on-regenerate=1,require-expiry=1\n")
	const refused = `null,"message":"updating token info failed: the token-policy in datacenter.cfg `
	s.Want([][3]string{
		{"PUT " + tokensOfAnn + "ci expire=4000000000", `{"expire":4000000000`, ""},
		{"PUT " + tokensOfAnn + "ci expire=4000000001", refused + "allows a later expiry date only with a new secret", ""},
		{"PUT " + tokensOfAnn + "ci expire=0&regenerate=1", refused + "requires an expiry date", ""},
		{"GET /access/permissions?path=/vms/100", "", `{"/vms/100":{"VM.Allocate"`},
	})
	_, body := s.Ask("PUT", "/api2/json"+tokensOfAnn+"ci", resttest.Root+"\nContent-Type: application/x-www-form-urlencoded",
		url.Values{"expire": {"4000000001"}, "regenerate": {"1"}})
	var answer struct {
		Data struct {
			Value  string
			Expire int64
		}
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil || answer.Data.Expire != 4000000001 {
		t.Fatalf("got %s, %v; want the later expiry date", body, err)
	}
	for header, want := range map[string]int{resttest.Ann: http.StatusUnauthorized, "Authorization: PVEAPIToken=ann@pve!ci=" + answer.Data.Value: http.StatusOK} {
		if status, _ := s.Ask("GET", "/api2/json/access/permissions", header, nil); status != want {
			t.Errorf("%s: got the status %d, want %d", header, status, want)
		}
	}
}

func TestAUserAdministratorCannotTakeOverAToken(t *testing.T) {
	tree, s := serve(t)
	tree.Put(user.File, tree.Read(user.File)+"user:bob@pve:1:0:\ntoken:bob@pve!own:0:1:\ntoken:bob@pve!full:100:0:\nacl:1:/access:ann@pve:PVEUserAdmin:\n")
	const at, denied = "PUT /access/users/bob@pve/token/", `null,"message":"Permission check failed`
	s.Want([][3]string{
		{at + "own regenerate=1", "", denied},
		{at + "full expire=0", "", denied},
		{at + "own expire=100", "", `{"expire":100`},
		{at + "full comment=expired", "", `{"comment":"expired"`},
	})
}
