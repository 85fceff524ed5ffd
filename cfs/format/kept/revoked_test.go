package kept

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

func TestOnlyRevokedFactorsLeaveACopyThatOverwritesNothing(t *testing.T) {
	both := Secret{File: user.FactorFile, Owner: "ann@pve", Value: `{"totp":[{"id":"lost"},{"id":"safe"}]}`}
	left := Secret{File: user.FactorFile, Owner: "ann@pve", Value: `{"totp":[{"id":"safe"}]}`}
	r, _ := ParseRevocations("")
	r.Revoke([]Secret{both}, []Secret{left})
	if got := r.Replacement(both, ""); !r.IsRevoked(both) || r.IsRevoked(left) || got != left.Value {
		t.Errorf("got %s, want %s", got, left.Value)
	}
}

func TestAPasswordCanBeLockedAgain(t *testing.T) {
	lock := Secret{File: user.ShadowFile, Owner: "ann", Value: "!"}
	r, _ := ParseRevocations("")
	if r.Revoke([]Secret{lock}, nil); r.IsRevoked(lock) {
		t.Error("the mark that locks a password counts as revoked")
	}
}

func TestOneUserCannotPushOutTheRevocationsOfAnother(t *testing.T) {
	token := Secret{File: user.TokenFile, Owner: "ann@pve!ci", Value: "secret"}
	content, err := EditRevocations("", func(r *Revocations) {
		r.Revoke([]Secret{token}, nil)
		for i := range layout.MaxFile / 20 {
			r.Secrets["eve@pve"] = append(r.Secrets["eve@pve"], Digest(fmt.Sprint(i)))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if r, err := ParseRevocations(content); err != nil || len(content) > layout.MaxFile || !r.IsRevoked(token) {
		t.Errorf("got %d bytes and %v, want a file that fits and has ann's token", len(content), err)
	}
}

func TestTheFormatsOfRevocations(t *testing.T) {
	r, err := ParseRevocations(`{"format":1,"secrets":{"ann@pve":["fb2439dd520da91968b880be"]},"sessions":{"ann@pve":{"from":7}}}`)
	if err != nil || !r.IsRevoked(Secret{File: user.TokenFile, Owner: "ann@pve!ci", Value: "secret"}) || r.Sessions["ann@pve"].From != 7 {
		t.Errorf("format 1: got %+v, %v", r, err)
	}
	if _, err := ParseRevocations(`{"format":2}`); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("format 2: got %v, want a refusal", err)
	}
}
